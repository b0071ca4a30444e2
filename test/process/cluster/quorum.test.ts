// long
// packed
/**
 * Two of three nodes are gone: the third says so, refuses at once what needs a majority, and goes
 * on when one comes back.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  agreed,
  cleanUp,
  eventually,
  http,
  leaderOf,
  type NodeProcess,
  put,
  putUntilAcknowledged,
  QUICK_ELECTIONS,
  raft,
  startCluster,
  statusOf,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const lost = suite('a lost quorum')
lost.after(cleanUp)

const root = temporaryDirectory()
const env = { RAFT_P2P_DATA_ROOT: root }
let nodes: readonly NodeProcess[] = []

/**
 * Longer than a command may run in these tests: whatever ends has not waited until its time was up.
 */
const FOR_LONG = ['--timeout', '10m']

async function alarmOn(node: NodeProcess) {
  const url = await node.url()
  return eventually('the alarm no-quorum', async () =>
    (await statusOf(url)).alarms.find(({ kind }) => kind === 'no-quorum'),
  )
}

async function isWellAgain(node: NodeProcess): Promise<void> {
  const url = await node.url()
  await putUntilAcknowledged(url, 'again', 'x')
  await eventually('the alarm to go', async () => (await statusOf(url)).alarms.length === 0)
  assert.is((await raft(['status', '--connect', url, '--json'], { env })).code, 0)
}

lost.before(async () => {
  nodes = startCluster(3, { env, args: ['--no-lan', ...QUICK_ELECTIONS] })
  await agreed(nodes)
})

lost('the survivor says who is missing, and answers everything at once', async () => {
  const survivor = await leaderOf(nodes)
  const url = await survivor.url()
  await putUntilAcknowledged(url, 'k', 'v')
  const others = nodes.filter((node) => node !== survivor)
  const names = await Promise.all(others.map(async (node) => (await node.status()).name))
  for (const other of others) await other.kill()

  const { detail, since } = await alarmOn(survivor)
  for (const name of names) assert.match(detail, `${name} (last seen 2`)
  assert.match(detail, '1 of 3 voters, and 2 are needed')
  assert.match(detail, 'raft-p2p recover')
  assert.ok(Date.parse(since) > 0)

  const where = ['--connect', url]
  const shown = await raft(['status', ...where], { env })
  assert.is(shown.code, 4, 'a script sees it too')
  assert.match(shown.stdout, /^CRITICAL no-quorum .*\n.*Missing/m)
  assert.is((await raft(['status', '--json', ...where], { env })).code, 4)

  const token = await raft(['token', '--role', 'admin', '--topic', TOPIC], { env })
  const admin = [...where, '--token', token.stdout.trim(), ...FOR_LONG, '--json']
  for (const command of [
    ['put', 'k', 'w'],
    ['cas', 'k', 'v', 'w'],
    ['del', 'k'],
    ['get', 'k'],
    ['list'],
    ['config', 'set', 'max-voters=7'],
    ['members', 'remove', '1'],
    ['leader', 'transfer'],
    ['snapshot', 'save', `${root}/backup`],
  ]) {
    const { code, stdout, stderr } = await raft([...command, ...admin], { env })
    assert.is(code, 4, `${command.join(' ')}: ${stdout}${stderr}`)
    const failure = JSON.parse(stdout)
    assert.is(failure.code, 'no-leader', stdout)
    assert.is(failure.maybeApplied, false, stdout)
  }
  assert.is((await raft(['get', 'k', '--stale', ...where], { env })).stdout, 'v')

  const refused = await put(url, 'k', 'w')
  assert.is(refused.status, 503)
  assert.match(refused.text, 'nothing was changed')
  assert.is((await http(url, '/v1/kv/k')).status, 503)
  const { text: metrics } = await http(url, '/metrics')
  assert.match(metrics, 'reads_total{consistency="linearizable"} 0\n', 'refused reads do not count')
  assert.match(metrics, 'reads_total{consistency="stale"} 1\n')

  // Many elections have failed since, and the log tells of none.
  const { events } = survivor.running
  // The alarm and the resignation have timers of their own, so either may come first.
  const kinds = events.map((one) => one.event)
  const from = Math.max(kinds.indexOf('alarm.raised'), kinds.lastIndexOf('leader.resigned'))
  const told = events.slice(from + 1).filter((one) => one.event !== 'link.refused')
  assert.equal(
    told.map((one) => one.event),
    [],
  )

  for (const other of others) other.restart()
  await isWellAgain(survivor)
  const ends = events.filter((one) => /^alarm\./.test(one.event)).map((one) => one.event)
  assert.equal(ends, ['alarm.raised', 'alarm.cleared'])
})

lost('frozen nodes count as gone, and wake up again', async () => {
  await agreed(nodes)
  const leader = await leaderOf(nodes)
  const [survivor] = nodes.filter((node) => node !== leader)
  if (survivor === undefined) throw new Error('no follower')
  const frozen = nodes.filter((node) => node !== survivor)
  for (const node of frozen) node.running.signal('SIGSTOP')
  try {
    await alarmOn(survivor)
    const refused = await put(await survivor.url(), 'k', 'w')
    assert.is(refused.status, 503, refused.text)
  } finally {
    for (const node of frozen) node.running.signal('SIGCONT')
  }
  for (const node of nodes) await isWellAgain(node)
})

lost.run()
