/**
 * `founding abandon`: stops waiting for a founder that is lost. A node must never retract its
 * promise to form a cluster (its pledge; rule F5), so its whole identity is archived. To the other
 * nodes this looks like one more lost disk.
 */

import { advice, locally } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { archive } from '../../directory/directory.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { foundersOf } from '../../node/founding/record.ts'
import { readIdentity } from '../../node/storage/identity.ts'
import { CommandError, dataFlag, EXIT, type Run, report } from '../command.ts'
import { confirm, reportsDryRun } from '../output/confirm.ts'
import { inStoppedNode } from './local-data.ts'

export const abandon: Run = (invocation) =>
  inStoppedNode(invocation, noPledge, async (path) => {
    const identity = readIdentity(nodeDisk, path)
    if (identity === null) throw noPledge(path)
    const { pledge, bound } = identity.founding
    if (bound !== null) {
      const what = `the node of ${path} belongs to cluster ${bound.clusterId}, which is founded, so there is no founding to abandon`
      throw new CommandError(
        'founded',
        what,
        advice`To keep its data, start it as before. To join as a new node without its data: ${locally(`rejoin ${dataFlag(path)}`)}`,
      )
    }
    if (pledge === null) throw noPledge(path)
    const { clusterId } = pledge
    const others = foundersOf(pledge).filter(({ nodeKey }) => nodeKey !== identity.publicKey)
    const names = escapeControls(others.map(({ name }) => name).join(', '))
    const what = [
      `The node of ${path} has promised to found cluster ${clusterId} with ${names}.`,
      'Go on only if the data directories of the missing founders are destroyed.',
      'If they are only out of reach, they may have founded it, and there will be two clusters.',
    ]
    if (reportsDryRun(invocation, { what, value: { data: path, clusterId } })) return EXIT.ok
    await confirm(invocation, { word: clusterId.slice(0, 8), what })
    const archived = archive(nodeDisk, path)
    return report(invocation, { data: path, archived, clusterId }, [
      `The identity of ${path} now lies in ${archived}. Never put it back.`,
      'Do the same on every other founder that waits. Each gets a new key, also for --founders.',
      'Then start each with the same join or service as before.',
    ])
  })

function noPledge(path: string): CommandError {
  const what = `no node in ${path} has promised to found a cluster: nothing was changed`
  return new CommandError('no-pledge', what, 'Start it with the same join or service as before')
}
