// long
// timeout: 300 s
/** A path that silently drops packets of more than 1,420 bytes. */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Finding } from '../../../diagnosis/diagnosis.ts'
import { printed } from '../../stage/operator.ts'
import { agreed, put, putUntilAcknowledged } from '../../support/process/harness.ts'
import { type NatMachine, natLabAllowed } from '../../support/process/nat-lab.ts'
import { closeLan, openLan, paste, start, untilFindings } from './lan.ts'

const inLab = natLabAllowed() ? test : test.skip
const LARGE = 'x'.repeat(20_000)
const flaps = (all: readonly Finding[]) => all.some(({ kind }) => kind === 'link-flapping')

test.after.each(closeLan)

/** Without the limit on segments, a veth pair carries many of them as one packet. */
async function dropLarge(all: readonly NatMachine[], at: NatMachine, from = ''): Promise<void> {
  for (const machine of all) await paste(machine, 'ip link set eth0 gso_max_segs 1')
  await paste(
    at,
    `nft 'add table inet hole; add chain inet hole in { type filter hook input priority 0; iif eth0 ${from} meta length > 1420 drop; }'`,
  )
}

inLab(
  'a node that joins and never catches up: both ends name the MTU, and the fix works',
  async () => {
    const machines = await openLan()
    const [one, two] = machines
    await dropLarge(machines, two)
    const n1 = start(one, '--name n1 --expect 1 --no-punch')
    await putUntilAcknowledged(await n1.ready(), 'large', LARGE)
    const n2 = start(two, '--name n2 --no-punch')
    for (const node of [n1, n2]) await untilFindings(node, flaps)
    const status = await paste(one, 'raft-p2p status', null)
    assert.match(status, /DEGRADED.*MTU/s, status)
    assert.match(status, `ping -c 3 -M do -s 1472 ${two.address}\n`)
    await paste(one, printed(status, 'sudo ip link'))
    await n2.ready()
    for (const node of [n1, n2]) await untilFindings(node, (all) => !flaps(all))
  },
)

inLab('pauses are no flaps, and a third member shows a flap that other carriers hide', async () => {
  const machines = await openLan()
  const [one, two, three] = machines
  const nodes = [
    start(one, '--name n1'),
    start(two, '--name n2'),
    start(three, '--name n3'),
  ] as const
  const [n1, n2, n3] = nodes
  await agreed(nodes)
  for (let round = 0; round < 3; round++) {
    n3.running.signal('SIGSTOP')
    await sleep(8000)
    n3.running.signal('SIGCONT')
    await agreed(nodes)
  }
  for (const { running } of nodes) assert.not.match(running.stderr, 'link-flapping')
  await paste(one, 'raft-p2p leader transfer n1')
  await dropLarge(machines, three, `ip saddr ${one.address}`)
  const url = await n1.url()
  const writes = setInterval(() => put(url, 'large', LARGE), 500)
  await untilFindings(n2, flaps).finally(() => clearInterval(writes))
  assert.match(await paste(two, 'raft-p2p doctor', null), 'sudo ip link set dev eth0 mtu 1280\n')
})

test.run()
