/**
 * `files salvage`: goes back to the newest complete version of each file and database that has lost
 * a chunk.
 */

import { advice, onCluster } from '../../base/pure/advice.ts'
import { callAdmin } from '../../client/admin/call.ts'
import { safetyPoint } from '../../client/admin/safety-point.ts'
import type { Client } from '../../client/client.ts'
import { withoutDoubt } from '../../client/files/requests.ts'
import { durationText } from '../../diagnosis/finding.ts'
import { CHECK_FILES, counted } from '../../diagnosis/objects.ts'
import { unitOf } from '../../node/state/catalog/fallbacks.ts'
import type { FileRequests } from '../../protocol/admin/table.ts'
import type { EarlierVersion } from '../../protocol/objects.ts'
import { volumeBucketOf } from '../../protocol/volumes.ts'
import { EXIT, failureOf, markDone, type Run, report, switchFlag, warn } from '../command.ts'
import { mayProceed } from '../output/confirm.ts'
import { bucketOf, type ObjectPath, pathText } from './paths.ts'
import { ask, withFiles } from './requests.ts'

/** The timeout is long, because the node reads a whole version of a file to answer one request. */
const LONG = { timeoutMs: 3_600_000 }

export const salvage: Run = (invocation) => {
  const named = invocation.args.length === 0 ? null : bucketOf(invocation.args[0])
  return withFiles(invocation, 'admin', async (client) => {
    const buckets = named
      ? [named]
      : (await ask(client, 'buckets.list', {})).map(({ name }) => name)
    const { members, volumes = [] } = await client.status()
    const offers: (ObjectPath & EarlierVersion)[] = []
    const lost: ObjectPath[] = []
    for (const bucket of buckets) {
      for (const key of await damagedUnits(client, bucket)) {
        // After a recovery, the catalog lists every file as damaged until the disks have reported
        // their chunks again. So the node may answer that the file is complete.
        const asked = { bucket, key, saysComplete: true }
        const earlier = await callAdmin(client, 'files.salvage', asked, LONG).catch((error) =>
          Promise.reject(withoutDoubt(error)),
        )
        if (earlier === null) lost.push({ bucket, key })
        else if (earlier !== 'complete') offers.push({ bucket, key, ...earlier })
      }
    }
    const rest =
      lost.length === 0
        ? []
        : [
            advice`No earlier version helps with ${counted(lost.length, 'other')}. See: ${CHECK_FILES}`,
            ...volumes
              .filter(({ name }) => lost.some(({ bucket }) => bucket === volumeBucketOf(name)))
              .map(
                ({ name }) =>
                  advice`The volume ${name} has lost a part of its data. Its primary repairs that, also if you start \`run\` there again. Otherwise see what a point, or with --from a backup, brings back: ${onCluster(`undo volume ${name} --dry-run`)}`,
              ),
          ]
    if (offers.length === 0) {
      report(invocation, { salvaged: [], changed: [], lost }, [
        'There is nothing to salvage.',
        ...rest,
      ])
      return lost.length > 0 ? EXIT.error : EXIT.ok
    }
    const down = members.filter(({ link }) => link === 'down').map(({ name }) => name)
    const what = [
      'These have lost their newest version, and go back to the newest complete one:',
      ...offers.map((one) => `  ${offerText(one)}`),
      `What was written to them since is given up. If ${down.join(' or ') || 'a former member'} can return with its disk, wait for that instead.`,
    ]
    if (!(await mayProceed(invocation, { what, value: { offers, lost } }))) return EXIT.ok
    // A member that is down may have the only copy of the newest version. Without a restore point,
    // it would delete that copy when it returns.
    if (down.length > 0 && !switchFlag(invocation, 'without-point')) {
      const id = await safetyPoint(client, 'before files salvage')
      warn(
        invocation.io,
        `point ${id} has the newest versions, in case ${down.join(' or ')} returns`,
      )
    }
    const salvaged: typeof offers = []
    const changed: typeof offers = []
    for (const offer of offers) {
      const { bucket, key, version } = offer
      try {
        await callAdmin(client, 'files.salvage', { bucket, key, version }, LONG)
        markDone(invocation, `${pathText(offer)} is salvaged`)
        salvaged.push(offer)
      } catch (error) {
        if (!['compare-failed', 'not-found'].includes(failureOf(error).code)) throw error
        warn(invocation.io, `${pathText(offer)} has changed meanwhile, and stays as it is`)
        changed.push(offer)
      }
    }
    report(invocation, { salvaged, changed, lost }, [
      ...salvaged.map((one) => `Salvaged ${offerText(one)}`),
      ...rest,
    ])
    return lost.length > 0 ? EXIT.error : EXIT.ok
  })
}

function offerText({ bucket, key, modifiedMs }: ObjectPath & EarlierVersion): string {
  const time = new Date(modifiedMs).toISOString().replace(/\.\d+/, '')
  const age = durationText(Math.max(0, Date.now() - modifiedMs))
  return `${pathText({ bucket, key })}, as of ${time} (${age} ago)`
}

async function damagedUnits(client: Client, bucket: string): Promise<Set<string>> {
  const units = new Set<string>()
  for (let after: string | null = ''; after !== null;) {
    const page: FileRequests['check'][1] = await callAdmin(client, 'files.check', { bucket, after })
    for (const { key } of page.damaged) units.add(unitOf(bucket, key))
    after = page.next
  }
  return units
}
