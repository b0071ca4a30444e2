// long
/** A machine that hears a cluster, but cannot link to it, founds no second one. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { agreed, cleanUp, type NodeProcess, runtimeCommand } from '../../support/process/harness.ts'
import {
  createNatLab,
  type NatHost,
  type NatKind,
  type NatLab,
  natLabAllowed,
} from '../../support/process/nat-lab.ts'
import { nft, TESTED_BUILD } from './traffic.ts'

const inLab = natLabAllowed() ? test : test.skip
const FIREWALL =
  'table inet wall { chain i { type filter hook input priority 0; iifname "eth0" tcp dport 7700 drop; }; }'
let lab: NatLab

test.after.each(async () => {
  await lab.close()
  await cleanUp()
})

/** Starts two machines in turn, and returns once the second has said why it waits. */
async function held(kind: NatKind, more: string[], peer: string[] = []) {
  lab = await createNatLab([kind, kind])
  const [one, two] = lab.hosts as [NatHost, NatHost]
  for (const host of lab.hosts) nft(host.prefix, FIREWALL)
  const args = ['--expect', '1', ...more]
  const first = one.start({ args })
  await first.ready()
  const second = two.start({ args: [...args, ...peer], ...TESTED_BUILD })
  const { text } = await second.running.waitForEvent('founding.held')
  assert.is((await second.status()).clusterId, null)
  return { one, two, first, second, text: String(text) }
}

async function joinsOnceOpen({
  one,
  first,
  second,
}: {
  one: NatHost
  first: NodeProcess
  second: NodeProcess
}) {
  nft(one.prefix, 'delete table inet wall')
  await agreed([first, second])
}

inLab('heard by mDNS: it waits without a limit, names the machine, and joins later', async () => {
  const pair = await held('open', ['--dht', 'off'])
  assert.match(pair.text, /waits for a link, so .* ws:..10.78.0.101:7700 .* host firewall/)
  await pair.second.running.waitForEvent('alarm.raised', ({ detail }) =>
    /firewall/.test(`${detail}`),
  )
  const status = pair.two.run([...runtimeCommand('node'), 'status'])
  await status.ended()
  assert.match(status.stdout.replace(/\s+/g, ' '), pair.text)
  await joinsOnceOpen(pair)
})

inLab('the first blocks nobody once it is gone', async () => {
  const { first, second } = await held('open', ['--dht', 'off'])
  await first.kill()
  await second.ready()
})

inLab('named by --peer', async () => {
  const pair = await held('open', ['--dht', 'off', '--no-lan'], ['--peer', 'ws://10.78.0.101:7700'])
  assert.match(pair.text, 'No node answers at --peer ws://10.78.0.101:7700')
  await joinsOnceOpen(pair)
})

inLab('heard through the DHT', async () => {
  const pair = await held('random', [])
  assert.match(pair.text, 'behind 10.78.0.101 answers through the DHT')
  pair.one.forward(7700)
  await joinsOnceOpen(pair)
})

test.run()
