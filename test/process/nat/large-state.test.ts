// long
// timeout: 600 s
/**
 * A new member behind NAT catches up with a large state. `NAT_STATE_MB=100` sets the size. The
 * simulator checks that such a transfer starts no election (test/sim/wide-area).
 */
import { randomBytes } from 'node:crypto'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { patience } from '../../support/patience.ts'
import {
  agreed,
  cleanUp,
  eventually,
  http,
  leaderOf,
  putUntilAcknowledged,
  runtimeCommand,
} from '../../support/process/harness.ts'
import {
  createNatLab,
  type NatHost,
  type NatLab,
  natLabAllowed,
} from '../../support/process/nat-lab.ts'

const inLab = natLabAllowed() ? test : test.skip
/** More than the 16 MiB of log that stay behind a snapshot: the new members need the snapshot. */
const MB = Number(process.env.NAT_STATE_MB ?? 20)
/** These are the defaults, stretched for a busy machine. */
const TIMEOUTS = ['--heartbeat', `${100 * patience()}ms`, '--election', `${1000 * patience()}ms`]
let lab: NatLab | undefined

test.after(async () => {
  await lab?.close()
  await cleanUp()
})

inLab('over a punched link, and over a relayed one', async () => {
  lab = await createNatLab(['keep', 'open', 'keep', 'keep', 'random'])
  const { hosts } = lab
  const start = (at: number, ...more: string[]) =>
    (hosts[at] as NatHost).start({
      args: ['--name', `n${at + 1}`, '--snapshot-entries', '10', ...TIMEOUTS, ...more],
    })
  const leader = start(0)
  const nodes = [leader, start(1), start(2)]
  while ((await leaderOf(nodes)) !== leader) {
    await hosts[0]?.run([...runtimeCommand('node'), 'leader', 'transfer', 'n1']).ended()
  }
  const url = await leader.url()
  const value = randomBytes(500_000).toString('hex')
  for (let at = 0; at < MB; at++) await putUntilAcknowledged(url, `large/${at}`, value)
  await eventually('the log is compacted', async () => {
    await putUntilAcknowledged(url, 'large/0', value)
    return (await leader.status()).firstIndex > 1
  })
  // Between a router that keeps ports and one that does not, a punch succeeds now and then.
  for (const [carrier, ...flags] of [['punched'], ['relayed', '--no-punch']]) {
    const node = start(nodes.length, ...flags)
    nodes.push(node)
    await node.running.waitForEvent('snapshot.installed', () => true, MB * 3000)
    await agreed(nodes)
    const { members } = await node.status()
    assert.is(members.find(({ name }) => name === 'n1')?.carrier, carrier)
    const { text } = await http(await node.url(), `/v1/kv/large%2F${MB - 1}?consistency=stale`)
    assert.ok(text === value, 'the new member has the last value')
  }
})

test.run()
