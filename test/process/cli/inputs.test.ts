// timeout: 300 s
// long
/**
 * Files, stdin and arguments as people, Windows and editors produce them, through the built
 * command. One node serves all.
 */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { connect } from '../../../client/node.ts'
import { randomTopic } from '../../../options/topic.ts'
import { patience } from '../../support/patience.ts'
import {
  cleanUp,
  DEADLINE_MS,
  eventually,
  get,
  http,
  NodeProcess,
  Running,
  runtimeCommand,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const TOPIC = randomTopic()
const folder = temporaryDirectory()
const env = { RAFT_P2P_DATA_ROOT: folder, HOME: '/home/me' }
const latin1 = (text: string): Buffer => Buffer.from(text, 'latin1')
const powerShell = (text: string): Buffer => Buffer.from(`\ufeff${text}\r\n`, 'utf16le')
let node: NodeProcess
let url = ''

/**
 * Runs a line of sh, in which `raft` is the command and FILE a file with this content. It has 256
 * MB of heap, and the kernel ends it if it spins past the deadline.
 */
async function sh(line: string, content: string | Uint8Array = '') {
  writeFileSync(join(folder, 'FILE'), content)
  const seconds = (DEADLINE_MS / 1000) * patience()
  const script = `ulimit -t ${seconds}; raft() { ${runtimeCommand('node')
    .map((word) => `'${word}'`)
    .join(' ')} "$@"; }; ${line}`
  const limited = { ...env, NODE_OPTIONS: '--max-old-space-size=256' }
  const running = new Running({ command: ['sh', '-c', script], env: limited, cwd: folder })
  const { code } = await running.ended()
  return { code, stdout: running.stdout, stderr: running.stderr }
}

async function output(line: string, content?: string | Uint8Array): Promise<string> {
  const { code, stdout, stderr } = await sh(line, content)
  assert.is(code, 0, `${line}: ${stderr}`)
  return stdout.trim()
}

async function refused(line: string, cause: RegExp, content?: string | Uint8Array): Promise<void> {
  const { code, stderr } = await sh(line, content)
  assert.ok(code === 1 || code === 2, `${line}: exit code ${code}: ${stderr}`)
  assert.match(stderr, cause, `${line}: ${stderr}`)
}

async function served(name: string, wanted: string): Promise<void> {
  const place = /served at (http:\S+)\/fn\//
  const host = await eventually('a host', () => place.exec(node.running.stderr)?.[1])
  let text = ''
  await eventually(
    () => `${wanted}, not ${text}`,
    async () => {
      text = (await http(host, `/fn/${name}/`)).text
      return text === wanted
    },
  )
}

test.before(async () => {
  const args = ['--expect', '1', '--dht', 'off', '--no-lan', '--functions', '127.0.0.1:0']
  node = new NodeProcess({ topic: TOPIC, env, args })
  url = await node.ready()
})
test.after(async () => {
  // The host of its functions outlives a killed node by seconds.
  await node.stop()
  await cleanUp()
})

// --- topics --------------------------------------------------------------------------------------

const TOPIC_FILES = {
  'in quotes': `"${TOPIC}"\n`,
  'after a comment': `# production\n${TOPIC}\n`,
  'in an assignment': `RAFT_P2P_TOPIC=${TOPIC}\n`,
  'in JSON': `{"topic":"${TOPIC}"}\n`,
  'after a zero-width space': `\u200b${TOPIC}\n`,
  'in UTF-16': powerShell(TOPIC),
}
for (const [form, content] of Object.entries(TOPIC_FILES)) {
  test(`a topic ${form} is the topic`, async () => {
    const printed = await output('raft join --print-config --topic-file FILE', content)
    assert.is(JSON.parse(printed).topic, `${TOPIC.slice(0, 7)}...`)
    const client = await connect(url, { topic: Buffer.from(content) })
    client.close()
  })
}

test('a damaged topic is refused, and so is the name of its file', async () => {
  for (const damaged of [TOPIC.slice(1), `rpl${TOPIC.slice(3)}`]) {
    await refused('raft join --print-config --topic-file FILE', /topic is damaged/, damaged)
    const error = await connect(url, { topic: damaged }).catch((thrown) => thrown)
    assert.equal([error.name, error.code], ['TopicError', 'usage'])
  }
  await refused('raft join --print-config topic.txt', /--topic-file/)
  await refused('raft join --print-config FILE', /--topic-file/, TOPIC)
})

test('a phrase in UTF-16 is the phrase', async () => {
  const token = await output('raft token --topic-file FILE', powerShell('café prod'))
  assert.is(token, await output("raft token --topic 'café prod'"))
})

test('RAFT_P2P_TOPIC_FILE never lets a command write into another cluster', async () => {
  const alone = 'RAFT_P2P_DHT=off RAFT_P2P_NO_LAN=1 RAFT_P2P_TOPIC_FILE=FILE'
  const { code } = await sh(`${alone} RAFT_P2P_PEER=${url} raft put other 1`, randomTopic())
  assert.equal([code, await get(url, 'other')], [5, null])
  await output(`${alone} raft put own 1`, TOPIC)
  assert.is(await output('cat FILE | raft get own --topic-file /dev/stdin', TOPIC), '1')
  await refused(
    `raft get own --data ${(await node.running.waitForEvent('node.listening')).data} --topic-file FILE`,
    /belongs to another topic/,
    randomTopic(),
  )
})

test('with an address, no command answers for the other cluster of its own machine', async () => {
  const elsewhere = `export RAFT_P2P_DATA_ROOT=${temporaryDirectory()}`
  const line = `${elsewhere}; raft key --topic-file FILE; RAFT_P2P_CONNECT=${url} raft token`
  await refused(line, /is not the cluster of this machine/, randomTopic())
  const admin = `${elsewhere}; RAFT_P2P_TOPIC_FILE=FILE raft config set max-voters=3 --dry-run`
  await output(`${admin} --connect ${url}`, TOPIC)
})

// --- text ----------------------------------------------------------------------------------------

test('a token may have its line end', async () => {
  const token = `${await output('raft token')}\r\n`
  const client = await connect(url, { token })
  await client.put('token', '1').finally(() => client.close())
  assert.is(await output('RAFT_P2P_TOKEN=$(cat FILE) raft get token', token), '1')
})

test('a script may be Windows-1252 or UTF-16, or have a BOM and an indent', async () => {
  await output('raft repl < FILE', latin1('PUT t caf\xe9\n'))
  await output('raft repl < FILE', '\ufeff  PUT u 1\n')
  await output('raft repl < FILE', powerShell('PUT v €'))
  const values = await Promise.all(['t', 'u', 'v', 'PUT'].map((key) => get(url, key)))
  assert.equal(values, ['café', '1', '€', null])
})

test('a transaction may be UTF-16 or have a trailing comma, and an error has its place', async () => {
  const putting = (key: string) => `{"then":[{"op":"put","key":"${key}","value":"é"}`
  await output('raft txn < FILE', powerShell(`${putting('a')}]}`))
  await output('raft txn < FILE', `// comment\n${putting('b')},]}`)
  await refused(
    'raft txn < FILE',
    /line 2, column 1: comma expected/,
    `${putting('c')}]\n"else":[]}`,
  )
  assert.equal(await Promise.all(['a', 'b', 'c'].map((key) => get(url, key))), ['é', 'é', null])
})

test('a module may be Windows-1252, or export the instance of a class', async () => {
  await output(
    'raft deploy m FILE',
    latin1("export default { fetch: () => new Response('caf\xe9') }"),
  )
  await served('m', 'café')
  await output(
    'raft deploy m FILE',
    "export default new class { fetch () { return new Response('ok') } }",
  )
  await served('m', 'ok')
})

test('a secret in UTF-16 is its text, and one that is bytes stays bytes', async () => {
  const shown =
    "[env.A, env.B, env.C].map((s) => typeof s === 'string' ? s : [...s ?? []].join('.'))"
  await output('raft deploy s FILE', `export default { fetch: (_, env) => new Response(${shown}) }`)
  await output('raft functions secret s A < FILE', powerShell('abcd'))
  await output('raft functions secret s B < FILE', Uint8Array.of(0x30, 0x82, 0xff, 0xfe, 1, 2))
  await output('raft functions secret s C --bytes < FILE', 'a\n')
  await served('s', 'abcd,48.130.255.254.1.2,97.10')
})

async function configOf(content: string | Uint8Array): Promise<Record<string, unknown>> {
  return JSON.parse(await output('raft join demo --print-config --config FILE', content))
}

test('a config file may be Windows-1252, and have ~, comments and a name in any script', async () => {
  assert.is((await configOf(latin1('{"data":"/srv/caf\xe9"}'))).data, '/srv/café')
  const { data, name } = await configOf('{"data":"~/d", // here\n"name":"सर्वर",}')
  assert.equal([data, name], ['/home/me/d', 'सर्वर'])
  const byVariable = 'RAFT_P2P_CONFIG=FILE raft join demo --print-config --tls-cert=~/c --tls-key=k'
  const printed = JSON.parse(await output(byVariable, '{"expect":1}'))
  assert.equal([printed.expect, printed['tls-cert']], [1, '/home/me/c'])
})

test('a data directory that 0.1.0 made under a misread path is still the one', async () => {
  for (const path of ['~/kept', 'caf\ufffd']) mkdirSync(join(folder, path), { recursive: true })
  assert.is((await configOf('{"data":"~/kept"}')).data, '~/kept')
  assert.is((await configOf(latin1('{"data":"caf\xe9"}'))).data, 'caf\ufffd')
})

// --- the command line ----------------------------------------------------------------------------

test('an argument that is not UTF-8 is refused, and U+FFFD itself is stored', async () => {
  await refused('raft put bad "$(cat FILE)"', /argument 2 is not valid UTF-8/, latin1('caf\xe9'))
  assert.is(await get(url, 'bad'), null)
  if (!existsSync('/proc/self/cmdline')) return
  await output('raft put good "$(cat FILE)"', '\ufffd')
  assert.is(await get(url, 'good'), '\ufffd')
})

test('no flag or argument is dropped silently', async () => {
  const twice = await sh('raft join demo --print-config --expect 1 --expect 2')
  assert.is(JSON.parse(twice.stdout).expect, 2)
  assert.match(twice.stderr, '--expect is given more than once')
  await refused('raft config get --dry-run', /--dry-run is for config set/)
  const misspelt = await sh('RAFT_P2P_PEERS=ws://h raft join demo --print-config')
  assert.match(misspelt.stderr, 'did you mean RAFT_P2P_PEER?')
  await refused('raft token --revoke', /--revoke is for token rotate/)
  await refused('raft join --print-config --name --expect 1', /--name needs a value/)
  await refused('raft repl one --topic two', /given twice/)
  await refused("raft key --data ''", /takes a path/)
})

test('a timeout of a month does not end at once', async () => {
  const { code, stderr } = await sh('raft lock month --timeout 30d --wait 30d -- true')
  assert.equal([code, stderr], [0, ''])
})

// --- limits --------------------------------------------------------------------------------------

test('input without an end is refused at its limit, within the caps on memory and time', async () => {
  const limits = {
    'raft join --topic-file /dev/zero': 65_536,
    'raft join demo --config /dev/zero': 1_048_576,
    'raft get k --tls-ca /dev/zero': 4_194_304,
    'raft deploy f /dev/zero': 16_777_216,
    'yes | raft functions secret s A': 65_536,
    'yes | raft put k -': 4_194_304,
    'yes | raft txn': 33_554_432,
    'raft repl < /dev/zero': 16_777_216,
  }
  for (const [line, limit] of Object.entries(limits)) await refused(line, RegExp(`${limit} bytes`))
})

test('the costliest input within a limit is refused within those caps too', async () => {
  await refused('raft txn < FILE', /nested deeper than 64/, '['.repeat(30e6))
  await refused('raft txn < FILE', /more than 500000 JSON values/, `[${'{},'.repeat(10e6)}]`)
  await refused('raft join demo --config FILE', /nested deeper than 64/, '{"a":'.repeat(200_000))
  await refused('raft repl < FILE', /key/, `GET "${'a\\n'.repeat(5e6)}"`)
  await refused('raft join --topic-file FILE', /1 to 128 bytes/, 'topic '.repeat(10_000))
})

test.run()
