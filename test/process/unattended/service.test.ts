// timeout: 600 s
// long
/** `raft-p2p service` on three machines with a real systemd. */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { randomTopic } from '../../../options/topic.ts'
import { cleanUp, eventually, http } from '../../support/process/harness.ts'
import { writeFiles } from '../../support/project-files.ts'
import { areInstalled } from '../etcd/programs.ts'
import { Machine } from './machine.ts'
import { hasOwnNetwork, visit } from './visitor.ts'

const withSystemd = hasOwnNetwork() && areInstalled('systemd-nspawn') ? test : test.skip
const TOPIC = randomTopic()
const PORTS = [7701, 7702, 7703]
const flags = (at: number) =>
  `--topic-file topic.txt --no-lan --listen 127.0.0.1:${PORTS[at]} --peer ${PORTS.map((port) => `ws://127.0.0.1:${port}`)}`
const INSTALL = 'raft-p2p service install'
const PID = 'systemctl show --property MainPID raft-p2p'

const machines = [] as unknown as [Machine, Machine, Machine]
const statusOf = async (machine: Machine) =>
  JSON.parse(await machine.run('user', 'raft-p2p status --json'))
const healthy = (machine: Machine) =>
  eventually(
    'a healthy cluster',
    async () =>
      (await machine.attempt('user', 'raft-p2p status --check')).code === 0 || sleep(500, false),
  )
test.after(() => Promise.all(machines.map((one) => one.powerOff())).then(cleanUp))

withSystemd(
  "it starts new nodes, for the system and for a user, and adopts the README's",
  async () => {
    machines.push(...['attic', 'cellar', 'shed'].map((name) => new Machine(name)))
    for (const one of machines) {
      writeFiles(one.root, { 'home/ops/topic.txt': `${TOPIC}\n` })
      await one.boot()
    }
    const [attic, cellar, shed] = machines
    const byHand = attic.start('user', `raft-p2p join ${flags(0)} --s3`)
    const odd = `--data '/srv/50% $HOME "ü"'`
    assert.not.match(
      await cellar.run('sudo', `${INSTALL} ${flags(1)} ${odd} --print && test ! -e /etc/raft-p2p`),
      TOPIC,
    )
    await cellar.run('sudo', `${INSTALL} ${flags(1)} ${odd}`)
    assert.is(await cellar.run('sudo', 'systemd-analyze verify raft-p2p.service'), '')
    await shed.run('sudo', 'loginctl enable-linger ops && systemctl start user@1000')
    assert.match(
      (await shed.attempt('user', `${INSTALL} ${flags(2)} --https`)).stderr,
      'port 80 needs a service of the system',
    )
    await shed.run('user', `${INSTALL} ${flags(2)}`)
    assert.match(await shed.run('sudo', `${INSTALL} --dry-run`), /127.0.0.1:7703.*That replaces/s)
    await healthy(attic)
    await attic.run('user', 'raft-p2p put a kept')
    await cellar.run('user', `raft-p2p get a ${odd}`)
    const { nodeId, name } = await statusOf(attic)
    assert.match(name, /^attic-[\da-f]{4}$/)

    const line = `${INSTALL} ${flags(0)} --https --functions`
    assert.match(await attic.run('sudo', line), 'the node ran with --s3,')
    assert.equal([(await byHand.ended()).code, (await statusOf(attic)).nodeId], [0, nodeId])
    const pid = await attic.run('sudo', PID)
    assert.match(await attic.run('sudo', line), 'already runs')
    assert.is(await attic.run('sudo', PID), pid)
    assert.is(
      await attic.run(
        'sudo',
        'find /home/ops/.local ! -user ops; stat -c %U%a /etc/raft-p2p/topic',
      ),
      'ops600\n',
    )
  },
)

withSystemd("the user's programs and apps work, and the node has port 80", async () => {
  const [attic] = machines
  writeFiles(attic.root, {
    'home/ops/app/wrangler.json': { name: 'app', main: 'a.js', compatibility_date: '2026-12-01' },
    'home/ops/app/a.js': `export default { fetch: async (_, env) => new Response(await env.kv.get('a')) }`,
    'home/ops/b.mjs': `import { connect } from '/opt/raft-p2p/dist/client/node.js'
      const db = await connect()
      console.log(await db.get('a'), (await fetch('http://127.0.0.1:7701/v1/kv/a')).status)
      db.close()`,
  })
  assert.is(await attic.run('user', 'node b.mjs'), 'kept 401\n')
  await attic.run('user', 'raft-p2p deploy app --engine built-in')
  await attic.run('user', 'raft-p2p user grant fn_app --read a')
  assert.is((await http('http://127.0.0.1:7790', '/fn/app/')).text, 'kept')
  assert.match((await visit('http://any.test/')).text, 'no such domain')
})

withSystemd('restarts on all machines at once take turns', async () => {
  let fewest = 3
  let isOver = false
  const restarts = Promise.all(
    machines.map((one, at) => one.run(at === 2 ? 'user' : 'sudo', 'raft-p2p service restart')),
  ).finally(() => {
    isOver = true
  })
  for (restarts.catch(() => {}); !isOver; await sleep(30)) {
    const up = await Promise.all(PORTS.map((port) => http(`http://127.0.0.1:${port}`, '/healthz')))
    fewest = Math.min(fewest, up.filter(({ status }) => status === 200).length)
  }
  for (const text of await restarts) assert.match(text, 'has caught up')
  assert.is(fewest, 2)
})

withSystemd(
  'a restart waits for a machine that is off, and nodes start at boot and after a crash',
  async () => {
    const [attic, cellar, shed] = machines
    await shed.powerOff()
    const pid = await attic.run('sudo', PID)
    const restart = attic.start('sudo', 'raft-p2p service restart')
    await eventually(
      () => restart.tail(),
      () => restart.stderr.includes('one more failure stops writes'),
    )
    assert.is(await attic.run('sudo', PID), pid)
    await shed.boot()
    assert.is((await restart.ended()).code, 0)
    await cellar.powerOff()
    await cellar.boot()
    await attic.run('sudo', 'systemctl kill --signal KILL raft-p2p')
    await healthy(attic)
  },
)

withSystemd('uninstall keeps the data, and a start that fails says why', async () => {
  const [attic] = machines
  const { nodeId } = await statusOf(attic)
  await attic.run('sudo', 'raft-p2p service uninstall')
  assert.is((await attic.attempt('user', 'raft-p2p status --check')).code, 4)
  assert.match(
    (await attic.attempt('sudo', `${INSTALL} ${flags(1)}`)).stderr,
    /does not start.*7702/s,
  )
  await attic.run('sudo', `${INSTALL} ${flags(0)}`)
  assert.equal(
    [(await statusOf(attic)).nodeId, await attic.run('user', 'raft-p2p get a')],
    [nodeId, 'kept'],
  )
})

withSystemd(
  'a node that has left stays out until it is installed again, and its backups are missed at once',
  async () => {
    const [attic, cellar] = machines
    const { memberId } = await statusOf(attic)
    await attic.run('user', 'raft-p2p backup schedule backups --key-file key && raft-p2p leave')
    assert.match(await cellar.run('user', 'raft-p2p status'), /backup-failed.*was\s+removed/s)
    assert.match(
      (await attic.attempt('sudo', 'raft-p2p service restart')).stderr,
      'has left its cluster',
    )
    await attic.run('sudo', `${INSTALL} ${flags(0)}`)
    await eventually('a new member', async () => (await statusOf(attic)).memberId > memberId)
  },
)

test.run()
