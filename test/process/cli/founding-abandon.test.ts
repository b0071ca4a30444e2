// long
// packed
/** A founder waits for a partner that is lost: it names the partner, and can start over. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { nodeDisk } from '../../../directory/node-disk.ts'
import { blankRecord, makeOffer } from '../../../node/founding/record.ts'
import { openIdentity } from '../../../node/storage/identity.ts'
import { newKeyPair } from '../../../options/key-pair.ts'
import {
  cleanUp,
  NodeProcess,
  QUICK_ELECTIONS,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { onTerminal } from './terminal.ts'

const abandon = suite('founding abandon')
abandon.after(cleanUp)

abandon('archives a stopped node with a pledge, after a confirmation, and no other', async () => {
  const data = temporaryDirectory()
  const run = async (...flags: string[]) =>
    JSON.parse((await raft(['founding', 'abandon', '--data', data, '--json', ...flags])).stdout)
  const identity = openIdentity(nodeDisk, data, { makeKeyPair: newKeyPair })
  assert.is((await run()).code, 'no-pledge')

  const { publicKey: nodeKey, storageId } = identity.record
  const founders = [
    { nodeKey, storageId, name: 'n1', urls: [] },
    { nodeKey: 'f'.repeat(64), storageId: 'f'.repeat(32), name: 'lost-one', urls: [] },
  ]
  const pledge = makeOffer({ founders, round: 1, clusterId: 'c'.repeat(32), settings: {} })
  identity.update({ founding: { ...blankRecord, seq: 1, floor: 1, pledge } })
  const node = new NodeProcess({
    data,
    args: ['--expect', '1', '--dht', 'off', ...QUICK_ELECTIONS],
  })
  await node.url()
  assert.match((await raft(['doctor', '--data', data])).stdout, /Missing:\s+lost-one/)
  assert.is((await run('--confirm', 'cccccccc')).code, 'locked')
  await node.stop()
  assert.is((await run()).code, 'not-confirmed')
  assert.is((await run('--dry-run', '--confirm', 'cccccccc')).dryRun, true)
  const typed = await onTerminal(['founding', 'abandon', '--data', data], 'yes', 'cccccccc')
  assert.is(typed.exit?.code, 1, typed.tail())
  assert.is((await run('--confirm', 'cccccccc')).archived, `${data}/archive-1`)

  node.restart()
  await node.ready()
  const { nodeId, clusterId } = await node.status()
  assert.is.not(nodeId, nodeKey)
  await node.stop()
  assert.is((await run('--confirm', clusterId?.slice(0, 8) ?? '')).code, 'founded')
})

abandon.run()
