/**
 * `npm run test:containers [-- COUNT]` builds the compose file and scales it: the containers are
 * one cluster with a secret that only they know and no rights that they don't need; a write at one
 * is read at the others; a stateful app keeps its data when any one is killed; and after `down` and
 * a plain `up` the identities and the data are what they were. It is a compose project of its own,
 * and removes its containers, volume and image however it ends.
 */

import { strict as assert } from 'node:assert'
import { execFileSync, spawnSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join, resolve } from 'node:path'
import type { NodeStatus } from '../../node/service.ts'
import { deriveTopic, randomTopic } from '../../options/topic.ts'
import { printed, type Seen } from '../stage/operator.ts'
import { CERTIFICATE, CERTIFICATE_KEY } from '../support/network/certificate.ts'
import { patience } from '../support/patience.ts'
import { eventually } from '../support/wait.ts'

const PROJECT = `raft-p2p-test-${process.pid}`
/** compose.yml names it after the project. */
const IMAGE = PROJECT
const SECRET_FILE = join(tmpdir(), `${PROJECT}-topic`)
const KEY_FILE = join(tmpdir(), `${PROJECT}-key`)
const PEM_FILE = join(tmpdir(), `${PROJECT}-pem`)
/** The name of a container beside those of the compose file. */
const SINGLE = `${PROJECT}-single`
/** What a plain `docker compose up` starts. */
const COUNT_DEFAULT = 3
const COUNT = Number(process.argv[2] ?? COUNT_DEFAULT)
const NODE = 'ws://127.0.0.1:7700'
const APP = resolve('test/fixtures/stateful-app')

function names(count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${PROJECT}-node-${i + 1}`)
}

function docker(...args: string[]): string {
  return execFileSync('docker', args, { encoding: 'utf8', timeout: 150_000 })
}

function up(env: Readonly<Record<string, string>> = {}, flags: readonly string[] = []): void {
  const seconds = 90 * patience()
  const args = ['compose', 'up', '-d', '--no-build', '--wait', '--wait-timeout', String(seconds)]
  const options = { env: { ...process.env, ...env }, timeout: 2000 * seconds }
  execFileSync('docker', [...args, ...flags], options)
}

/**
 * Makes every later `docker compose` mean the test's project, whatever the shell or `.env` says
 * about the user's own.
 */
function enterProject(): void {
  const files = [process.env.COMPOSE_FILE ?? 'docker-compose.yml', 'test/docker/compose.yml']
  Object.assign(process.env, {
    COMPOSE_PROJECT_NAME: PROJECT,
    COMPOSE_FILE: files.join(delimiter),
    COMPOSE_PROFILES: '',
    RAFT_P2P_BACKUPS: '',
    RAFT_P2P_FUNCTIONS: '',
    RAFT_P2P_NODES: '',
    RAFT_P2P_TOPIC: '',
    RAFT_P2P_TOPIC_FILE: '',
  })
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))
  process.once('exit', (code) => {
    if (code !== 0) spawnSync('docker', ['compose', 'logs', '--tail', '30'], { stdio: 'inherit' })
    spawnSync('docker', ['compose', 'down', '--volumes', '-t', '2'])
    spawnSync('docker', ['rm', '--force', '--volumes', SINGLE])
    spawnSync('docker', ['image', 'rm', IMAGE])
    for (const file of [SECRET_FILE, KEY_FILE, PEM_FILE]) rmSync(file, { force: true })
  })
}

function running(): string[] {
  return docker('compose', 'ps', '--format', '{{.Name}}').trim().split('\n').sort()
}

/** Null while the node has no answer, or has lost its leader: the command fails then. */
function statusIn(container: string): Seen | null {
  const command = ['exec', container, 'raft-p2p', 'status', '--json', '--connect', NODE]
  const { status, stdout } = spawnSync('docker', command, { encoding: 'utf8' })
  return status === 0 ? (JSON.parse(stdout) as Seen) : null
}

/**
 * All know one cluster and one leader. The leader may change while we ask, so it is asked again
 * until the deadline.
 */
function agreed(containers: readonly string[]): Promise<NodeStatus[]> {
  let leaders = new Set<number | null>()
  return eventually(
    () => `a common leader; seen: ${[...leaders].join(', ')}`,
    () => {
      const all = containers.map(statusIn).filter((status) => status !== null)
      const clusters = new Set(all.map((status) => status.clusterId))
      leaders = new Set(all.map((status) => status.leaderId))
      assert.ok(clusters.size <= 1, `more than one cluster: ${[...clusters].join(', ')}`)
      return all.length === containers.length && leaders.size === 1 && !leaders.has(null) && all
    },
  )
}

function identities(all: readonly NodeStatus[]): string[] {
  return all.map((status) => `${status.memberId} ${status.nodeId}`).sort()
}

function addressOf(container: string): string {
  const format = '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}'
  return docker('inspect', '-f', format, container).trim()
}

function publishedAddressOf(container: string, port: number): string {
  const address = docker('port', container, `${port}`).trim()
  assert.match(address, /^127\.0\.0\.1:\d+$/, 'a port is published on loopback only')
  return address
}

/**
 * An engine without iptables and without its proxy reserves published ports, and forwards nothing.
 */
function forwardsPorts(container: string): Promise<boolean> {
  const signal = AbortSignal.timeout(5000 * patience())
  return fetch(`http://${publishedAddressOf(container, 7700)}/healthz`, { signal }).then(
    () => true,
    () => false,
  )
}

/** Asks the app from this machine, until it answers. A start may change the container's address. */
function askApp(container: string, path: string): Promise<unknown> {
  const published = publishedAddressOf(container, 7790)
  const url = `http://${isForwarded ? published : `${addressOf(container)}:7790`}/fn/stateful/${path}`
  let last = ''
  const ask = async (): Promise<string | false> => {
    const answer = await fetch(url, { signal: AbortSignal.timeout(10_000 * patience()) })
    last = await answer.text()
    return answer.ok && last
  }
  const attempt = () => ask().catch(() => false as const)
  return eventually(() => `an answer from ${url}: ${last}`, attempt).then(JSON.parse)
}

/** The lines of docs/guide/docker.md that deploy a folder of the host. */
function deployApp(): void {
  for (const command of [
    ['deploy', '--public'],
    ['d1', 'migrate'],
  ]) {
    const container = ['compose', 'run', '--rm', '-v', `${APP}:/project`, 'node']
    docker(...container, ...command, '/project', '--connect', 'ws://node:7700')
  }
}

/** A database moves only when its owner ends, so killing each container in turn kills the owner. */
async function assertAppSurvives(all: readonly string[]): Promise<void> {
  for (const victim of all) {
    assert.equal(await askApp(victim, `d1-write/${victim}?kept`), 'kept')
    docker('kill', victim)
    for (const other of all.filter((one) => one !== victim)) {
      assert.equal(await askApp(other, `d1-read/${victim}`), 'kept', `without ${victim}`)
    }
    const witness = all.find((one) => one !== victim) ?? ''
    const { problem, steps } = await eventually('the finding of the killed container', () =>
      statusIn(witness)?.findings.find(
        ({ kind, problem }) => kind === 'member-down' && problem.includes('container'),
      ),
    )
    assert.ok(problem.includes(`(container ${victim})`), problem)
    paste(steps[0]?.command)
    await agreed(all)
    await eventually('its report', () =>
      all.every((one) => statusIn(one)?.reports?.length === all.length),
    )
  }
}

/** Runs a hint in a shell of the host. */
function paste(line: string | null | undefined): string {
  console.log(`$ ${line}`)
  return execFileSync('sh', ['-c', `${line}`], { encoding: 'utf8', timeout: 150_000 })
}

/** Follows the hint of `status`, and then the lines of docs/guide/docker.md. */
async function assertBackup(): Promise<void> {
  const status = (): Seen => JSON.parse(paste('docker compose exec node raft-p2p status --json'))
  paste(status().nextStep?.command)
  await eventually('a backup', () => status().backup?.ageMs != null)
  paste(`docker compose cp node:/data/backup.key ${KEY_FILE} && chmod 644 ${KEY_FILE}`)
  paste('docker compose exec node raft-p2p backup verify')
}

/** The data volume is lost, and the backup and the copy of its key are left. */
async function assertRestore(all: readonly string[]): Promise<void> {
  paste(`docker compose cp node:/data/topic ${SECRET_FILE} && chmod 644 ${SECRET_FILE}`)
  paste(`docker compose down && docker volume rm ${PROJECT}_data`)
  const mounts = `-v ${KEY_FILE}:/key:ro -v ${SECRET_FILE}:/topic:ro`
  const restore = 'backup restore /backups --key-file /key --topic-file /topic --take-over'
  const start = printed(
    paste(`docker compose run --rm ${mounts} node ${restore}`),
    'docker compose',
  )
  paste(`RAFT_P2P_NODES=${all.length} ${start}`)
  await agreed(all)
  assert.equal(paste('docker compose exec node raft-p2p get pizzatoppings'), 'pepperoni cheddar')
}

/**
 * The status of a request to `container`, sent by another one or by the engine's host, as through a
 * published port. Under Docker Desktop that host is a virtual machine, so the request comes from a
 * container in its network.
 */
function answerOf(container: string, from: string | null, token?: string): number {
  const url = `http://${addressOf(container)}:7700/v1/status`
  const headers: Record<string, string> =
    token === undefined ? {} : { authorization: `Bearer ${token}` }
  const script = `fetch('${url}', { headers: ${JSON.stringify(headers)} }).then((a) => console.log(a.status))`
  const onHost = ['run', '--rm', '--network', 'host', '--entrypoint', 'node', IMAGE]
  return Number(docker(...(from === null ? onHost : ['exec', from, 'node']), '-e', script))
}

function assertConfined(container: string): void {
  const status = docker('exec', container, 'cat', '/proc/1/status')
  assert.match(status, /^CapBnd:\s+0+$/m, 'no capability is left')
  assert.match(status, /^NoNewPrivs:\s+1$/m)
  assert.match(status, /^Uid:\s+1000\s/m, 'not root')
  const write = spawnSync('docker', ['exec', '-u', '0', container, 'touch', '/app/x', '/tmp/x'])
  assert.notEqual(write.status, 0, 'the root is read-only')
}

async function assertSecret(containers: readonly string[]): Promise<void> {
  const [first = '', second = ''] = containers
  const topic = docker('exec', first, 'cat', '/data/topic').trim()
  assert.match(topic, /^rp1[a-z0-9]{58}$/, 'a random topic')
  assert.equal(docker('exec', first, 'stat', '-c', '%a %u', '/data/topic').trim(), '600 1000')
  const guessed = (await deriveTopic('demo')).tokens('admin', 0)
  const own = docker('exec', first, 'raft-p2p', 'token', '--role', 'read').trim()
  for (const from of [second, null]) {
    assert.equal(answerOf(first, from), 401, 'without a token')
    assert.equal(answerOf(first, from, guessed), 401, 'with the token of a known topic')
    assert.equal(answerOf(first, from, own), 200, 'with its own token')
  }
}

/** The lines of docs/guide/docker.md for a program on the host. */
function assertAddressAndToken(container: string): void {
  assert.match(docker('compose', 'port', 'node', '7700'), /^127\.0\.0\.1:770\d$/m)
  const token = docker('compose', 'exec', 'node', 'raft-p2p', 'token').trim()
  assert.equal(answerOf(container, null, token), 200)
}

/** S3 is published on loopback only, and answers no request without a signature. */
function assertS3(container: string): void {
  assert.match(docker('compose', 'port', 'node', '7780'), /^127\.0\.0\.1:778\d$/m)
  const script = `fetch('http://127.0.0.1:7780/photos/a').then((a) => a.text()).then(console.log)`
  assert.match(docker('exec', container, 'node', '-e', script), /<Code>AccessDenied<\/Code>/)
}

/** The image alone knows no topic, and takes one from a secret file. */
function assertNoTopicInImage(): void {
  const run = (...args: string[]) =>
    spawnSync('docker', ['run', '--rm', '--network', 'none', ...args], { encoding: 'utf8' })
  const none = run(IMAGE)
  assert.equal(none.status, 2, none.stderr)
  assert.match(none.stderr, /needs a topic/)
  const topic = randomTopic()
  writeFileSync(SECRET_FILE, `${topic}\n`, { mode: 0o644 })
  const mount = ['-v', `${SECRET_FILE}:/run/secrets/topic:ro`]
  const env = ['-e', 'RAFT_P2P_TOPIC_FILE=/run/secrets/topic']
  const given = run(...mount, ...env, IMAGE, 'join', '--print-config')
  assert.equal(JSON.parse(given.stdout).topic, `${topic.slice(0, 7)}...`, given.stderr)
}

/**
 * With TLS on another port, and a state machine that is a program, on a read-only root without a
 * tmpfs.
 */
async function assertHealthyWhenChanged(): Promise<void> {
  writeFileSync(PEM_FILE, CERTIFICATE + CERTIFICATE_KEY, { mode: 0o644 })
  const program = `echo '{"name":"idle"}'; while read -r line; do echo '{"value":0}'; done`
  docker(
    ...['run', '--detach', '--name', SINGLE, '--read-only', '--network', 'none'],
    ...['-v', `${PEM_FILE}:/run/pem:ro`, IMAGE, 'join', randomTopic(), '--expect', '1'],
    ...['--dht', 'off', '--listen', '0.0.0.0:7801', '--machine-exec', program],
    ...['--tls-cert', '/run/pem', '--tls-key', '/run/pem'],
  )
  const health = () => docker('inspect', '-f', '{{.State.Health.Status}}', SINGLE).trim()
  await eventually('a healthy container', () => health() === 'healthy')
}

/** The container is confined as in the Compose file. */
async function assertStatefulFunction(): Promise<void> {
  docker('rm', '--force', '--volumes', SINGLE)
  docker(
    ...['run', '--detach', '--name', SINGLE, '--read-only', '--tmpfs', '/tmp', '--network', 'none'],
    ...['--cap-drop', 'ALL', '-v', `${APP}:/project:ro`, IMAGE],
    ...['join', randomTopic(), '--expect', '1', '--dht', 'off', '--functions'],
  )
  const logs = () => spawnSync('docker', ['logs', SINGLE], { encoding: 'utf8' })
  await eventually('the host of functions', () => /\/fn\//.test(logs().output.join()))
  docker('exec', SINGLE, 'raft-p2p', 'deploy', '/project')
  const script = `fetch('http://127.0.0.1:7790/fn/stateful/object-increment/a').then((a) => a.text()).then(console.log)`
  const counts = [1, 2].map(() => Number(docker('exec', SINGLE, 'node', '-e', script)))
  assert.deepEqual(counts, [1, 2])
}

/** The container with the first slot leaves: after a restart the others must still find theirs. */
async function assertLeaveLasts(all: readonly string[]): Promise<void> {
  const logOf = (one: string) => spawnSync('docker', ['logs', one], { encoding: 'utf8' }).stderr
  const leaver = all.find((one) => /"data":"[^"]*\/1"/.test(logOf(one))) ?? ''
  const others = all.filter((one) => one !== leaver)
  const staying = identities(await agreed(others))
  docker('exec', leaver, 'raft-p2p', 'leave')
  docker('compose', 'stop')
  docker('compose', 'start')
  await eventually('an idle container', () => logOf(leaver).match(/"node\.idle"/g)?.length === 2)
  const statuses = await agreed(others)
  assert.deepEqual(identities(statuses), staying)
  for (const { members } of statuses) assert.equal(members.length, others.length)
}

if (spawnSync('docker', ['info']).status !== 0) {
  console.error('This test needs Docker with Compose, and `docker info` fails.')
  process.exit(1)
}
enterProject()
execFileSync('docker', ['compose', 'build'], { stdio: 'inherit' })
up({}, ['--scale', `node=${COUNT}`])

const containers = names(COUNT)
const before = await agreed(containers)
assert.equal(
  new Set(before.map((status) => status.nodeId)).size,
  COUNT,
  'each has its own identity',
)
for (const { runtime } of before) assert.match(runtime, /^node 26\./, 'the image runs on Node 26')
const [first = '', ...others] = containers
docker('exec', first, 'raft-p2p', 'put', 'pizzatoppings', 'pepperoni', 'cheddar', '--connect', NODE)
for (const container of others) {
  const value = docker('exec', container, 'raft-p2p', 'get', 'pizzatoppings', '--connect', NODE)
  assert.equal(value, 'pepperoni cheddar')
}
console.log(`${COUNT} containers: cluster ${before[0]?.clusterId}, leader ${before[0]?.leaderId}`)

for (const container of containers) assertConfined(container)
await assertSecret(containers)
assertAddressAndToken(first)
assertS3(first)
assertNoTopicInImage()
console.log('a random topic, no rights, and no way in without a token')

const isForwarded = await forwardsPorts(first)
if (!isForwarded)
  console.log("this engine forwards no published port: using the containers' addresses")
deployApp()
await assertAppSurvives(containers)
console.log('an app with D1 answers on the host, and keeps its data when any container is killed')

docker('compose', 'down', '-t', '10')
up(COUNT === COUNT_DEFAULT ? {} : { RAFT_P2P_NODES: String(COUNT) })
assert.deepEqual(running(), containers)
const after = await agreed(containers)
assert.equal(after[0]?.clusterId, before[0]?.clusterId, 'the same cluster after down and up')
assert.deepEqual(identities(after), identities(before), 'the same identities after down and up')
const value = docker('exec', first, 'raft-p2p', 'get', 'pizzatoppings', '--connect', NODE)
assert.equal(value, 'pepperoni cheddar', 'the data is still there')
for (const name of containers) assert.equal(await askApp(first, `d1-read/${name}`), 'kept')
console.log('identities and data survived down and a plain up')

await assertBackup()
await assertRestore(containers)
const restoredId = statusIn(first)?.clusterId
console.log('the advised backup brings the data back after the loss of its volume')

const more = { RAFT_P2P_NODES: String(COUNT + 1) }
up(more)
up(more)
assert.deepEqual(running(), names(COUNT + 1), 'a number in the environment is kept by each up')
assert.equal((await agreed(names(COUNT + 1)))[0]?.clusterId, restoredId)
console.log('a cluster that has grown keeps its size')

await assertLeaveLasts(names(COUNT + 1))
console.log('a node that has left stays away')
await assertHealthyWhenChanged()
console.log('healthy with TLS on another port, and with --machine-exec on a read-only root')
await assertStatefulFunction()
console.log('a Durable Object runs in the image')
