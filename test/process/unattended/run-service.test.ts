// timeout: 900 s
// long
/** `run --service` on three machines with a real systemd. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { randomTopic } from '../../../options/topic.ts'
import { VERSION } from '../../../options/version.ts'
import { FOR_VOLUMES } from '../../support/process/container.ts'
import { cleanUp, eventually } from '../../support/process/harness.ts'
import { writeFiles } from '../../support/project-files.ts'
import { areInstalled } from '../etcd/programs.ts'
import { mayMount } from '../volumes/lab.ts'
import { Machine } from './machine.ts'
import { hasOwnNetwork, visit } from './visitor.ts'

const withSystemd =
  hasOwnNetwork() && areInstalled('systemd-nspawn') && mayMount() ? test : test.skip
const TOPIC = randomTopic()
const PORTS = [7701, 7702, 7703]
const UNIT = 'raft-p2p-run-notes'
/** It needs time to end, and writes to the volume meanwhile. */
const PROGRAM = `import fs from 'node:fs'
import { createServer } from 'node:http'
import { hostname } from 'node:os'
const [port, ...args] = process.argv.slice(2)
process.on('SIGTERM', () => {
  fs.appendFileSync('data/log', 'term\\n')
  setTimeout(() => process.exit(fs.appendFileSync('data/log', 'end\\n')), 500)
})
createServer(({ url }, response) => {
  if (url === '/exit') process.exit(0)
  if (url !== '/') fs.appendFileSync('data/log', url.slice(1) + '\\n')
  const log = url === '/' ? fs.readFileSync('data/log', 'utf8').split('\\n') : []
  response.end(JSON.stringify({ log, args, env: process.env, host: hostname() }))
}).listen(port, '127.0.0.1')`
const ODD = ['50% $HOME', '$HOME', `"ü" 'a' \\`, ';', '', '%n']
const SECRET = 'a "b"\n$c `d` \\'
const quoted = (word: string) => `'${word.replaceAll("'", "'\\''")}'`

/** attic has services of the system, shed those of a user, and cellar one of each. */
const machines = [] as unknown as [Machine, Machine, Machine]
const NODE_AS = ['sudo', 'sudo', 'user'] as const
let token = ''

const line = (at: number, flags = '--service', command = `node program.mjs 300${at}`) =>
  `raft-p2p run notes --volume data --port 127.0.0.${at + 1}:8080:300${at} ${flags} -- ${command}`
const withToken = () =>
  `SECRET=${quoted(SECRET)} ${line(0, `--service --connect ws://127.0.0.1:7701 --token ${token}`)} ${ODD.map(quoted).join(' ')}`
const ask = async (at: number, path = '/') =>
  JSON.parse((await visit(`http://127.0.0.1:8080${path}`, { address: `127.0.0.${at + 1}` })).text)
const answers = (at: number) =>
  eventually(`an answer of machine ${at}`, () => ask(at).catch(() => sleep(300, false)), 90_000)
const pidOf = (at: number) =>
  machines[at]?.run(
    at === 0 ? 'sudo' : 'user',
    `XDG_RUNTIME_DIR=/run/user/1000 systemctl ${at === 0 ? '' : '--user'} show -p MainPID --value ${UNIT}`,
  )
const leftovers = (machine: Machine) =>
  machine.run('sudo', `find /etc /home/ops/.config -name '*notes*' 2>/dev/null; true`)

test.after(() => Promise.all(machines.map((one) => one.powerOff())).then(cleanUp))

withSystemd('the service runs the line as the terminal did, and hides its secrets', async () => {
  machines.push(...['attic', 'cellar', 'shed'].map((name) => new Machine(name)))
  await Promise.all(
    machines.map(async (one, at) => {
      writeFiles(one.root, {
        'home/ops/topic': `${TOPIC}\n`,
        'home/ops/program.mjs': PROGRAM,
        ...FOR_VOLUMES,
      })
      await one.boot()
      // In a container, a user's manager can delay the shutdown by two minutes.
      if (at > 0) await one.run('sudo', 'loginctl enable-linger ops && systemctl start user@1000')
      await one.run(
        NODE_AS[at] ?? 'user',
        `raft-p2p service install --topic-file topic --no-lan --listen 127.0.0.1:${PORTS[at]} --peer ${PORTS.map((port) => `ws://127.0.0.1:${port}`)}`,
      )
    }),
  )
  const [attic] = machines
  await attic.run('user', 'raft-p2p ready --timeout 60s; mkdir data && echo first > data/log')
  const grants = '--write volumes/notes/ --write-bucket vol-notes'
  token = (await attic.attempt('user', `raft-p2p user add notes ${grants}`)).stdout.trim()
  assert.match(await attic.run('sudo', withToken()), /under the user ops.*is the primary/s)
  const { log, args, env } = await answers(0)
  assert.equal([log, args, env.SECRET, env.HOME], [['first', ''], ODD, SECRET, '/home/ops'])
  assert.not.match(JSON.stringify(env), /RAFT_P2P_(TOKEN|TOPIC|RUN)|SUDO_USER|MALLOC/)
  const visible = `systemctl cat ${UNIT}; systemctl show ${UNIT}; cat /proc/[0-9]*/cmdline /etc/raft-p2p/*.env; true`
  assert.not.ok((await attic.run('user', visible)).includes(token))
  assert.is(await attic.run('sudo', `systemd-analyze verify ${UNIT}.service`), '')
  const pid = await pidOf(0)
  assert.match(await attic.run('sudo', withToken()), 'already runs')
  assert.is(await pidOf(0), pid)
})

withSystemd('a refusal is shown, and leaves the earlier service or none', async () => {
  const [attic, cellar, shed] = machines
  const flags = `--service --topic ${TOPIC}`
  assert.match(
    await shed.run('user', `mkdir data && touch data/mine && ! ${line(2, flags)}`),
    /must be empty, but it has mine.*No service was installed/s,
  )
  assert.is(await leftovers(shed), '')
  assert.match(await shed.run('user', `! ${line(2, flags, 'gone')}`), 'gone must exist')
  assert.match(await shed.run('user', `rm data/mine && ${line(2, flags)}`), 'is a replica')
  assert.not.match(await shed.run('user', `cat .config/systemd/user/${UNIT}.service`), TOPIC)

  const byHand = cellar.start('user', `echo $$; exec ${line(1, '')}`)
  await eventually(
    () => byHand.tail(),
    () => byHand.stderr.includes('is a replica'),
  )
  assert.match(await cellar.run('user', `! ${line(1)}`), 'another `run` uses /home/ops/data')
  await cellar.run('user', `kill ${byHand.stdout}`)
  await byHand.ended()
  assert.match(await cellar.run('user', line(1)), 'a shutdown may stop it before')

  const other = (command: string) => `! raft-p2p run job --volume job --service -- ${command}`
  assert.match(await attic.run('sudo', other('true')), 'must keep running')
  assert.match(await attic.run('sudo', other('ls /typo')), /does not start.*\/typo/s)

  const unit = () => readFileSync(join(attic.root, `etc/systemd/system/${UNIT}.service`), 'utf8')
  const first = unit()
  assert.match(
    await attic.run('sudo', `! ${line(0, '--service --port 7702:1')}`),
    /cannot listen there.*The earlier line is kept/s,
  )
  assert.is(unit(), first)
  await answers(0)
  await attic.run('sudo', line(0))
  assert.not.match(unit(), '--connect')
})

withSystemd(
  'an upgrade under writes restarts each `run`, and loses no answered write',
  async () => {
    const answered: string[] = []
    let isOver = false
    const writers = [0, 1, 2].map(async (at) => {
      for (let count = 0; !isOver; await sleep(50)) {
        const name = `${at}-${count++}`
        await ask(at, `/${name}`).then(
          () => answered.push(name),
          () => {},
        )
      }
    })
    const ends = (await ask(0)).log.filter((one: string) => one === 'end').length
    try {
      for (const [at, one] of machines.entries()) {
        // The link leads to a new version, as after npm's upgrade.
        await one.run(
          'sudo',
          `mkdir -p /opt/new/dist && cd /opt/raft-p2p &&
        cp -r package.json /opt/new && cp -r dist /opt/new && ln -s $PWD/node_modules /opt/new &&
        sed -i 's/"${VERSION}"/"${VERSION}-new"/' /opt/new/dist/node/cli*.cjs &&
        ln -sf /opt/new/dist/node/raft-p2p.cjs /opt/bin/raft-p2p`,
        )
        const text = await one.run(NODE_AS[at] ?? 'user', 'raft-p2p service restart')
        assert.match(text, `the volume notes runs raft-p2p ${VERSION}-new`)
        const count = answered.length
        await eventually('more answers', () => answered.length > count + 5, 60_000)
      }
    } finally {
      isOver = true
      await Promise.all(writers)
    }
    const { log } = await answers(0)
    assert.equal(
      answered.filter((one) => !log.includes(one)),
      [],
    )
    // Each primary's program got one SIGTERM, and what it wrote afterwards was stored.
    const [terms, now] = ['term', 'end'].map(
      (word) => log.filter((one: string) => one === word).length,
    )
    assert.ok(now > ends)
    assert.is(terms, now)
  },
)

withSystemd('it outlasts its node and exit code 0, and comes back after a shutdown', async () => {
  const [attic, cellar, shed] = machines
  for (const one of [cellar, shed]) {
    await one.run('user', 'raft-p2p service uninstall notes')
    assert.is(await leftovers(one), '')
  }
  const pid = await pidOf(0)
  await attic.run('sudo', 'systemctl restart raft-p2p')
  await answers(0)
  assert.is(await pidOf(0), pid)
  await ask(0, '/exit').catch(() => {})
  await eventually('a new `run`', async () => ![pid, '0\n'].includes(await pidOf(0)), 30_000)
  await answers(0)
  await ask(0, '/last')
  await attic.shutDown()
  await attic.boot()
  assert.equal((await answers(0)).log.slice(-4), ['last', 'term', 'end', ''])
  assert.match(await attic.run('sudo', 'raft-p2p service uninstall'), 'service uninstall notes')
  await attic.run('sudo', 'raft-p2p service uninstall notes')
  assert.is(await leftovers(attic), '')
})

test.run()
