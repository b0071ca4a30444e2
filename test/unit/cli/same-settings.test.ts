/**
 * A variable or config key means the same as its flag for every command. Each command is given a
 * cluster that is not there, in each way, and must fail as it does with the flag. One that ignored
 * the setting would look at the other nodes of the machine.
 */
import { writeFileSync } from 'node:fs'
import { PassThrough, Readable } from 'node:stream'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { failureOf, type Invocation, type Io } from '../../../cli/command.ts'
import { type CommandSpec, commandsOf, nameOf } from '../../../cli/declaration.ts'
import { TABLE } from '../../../cli/table.ts'
import { saveContexts, withContext } from '../../../client/locate/saved-contexts.ts'
import { envNameOf } from '../../../options/config.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'

const COMMANDS = TABLE.flatMap(commandsOf)
const FOLDER = temporaryDirectory()
const fileWith = (name: string, text: string): string => {
  writeFileSync(`${FOLDER}/${name}`, text)
  return `${FOLDER}/${name}`
}

/** For the commands whose required arguments cannot all be `x`. */
const ARGUMENTS: Readonly<Record<string, readonly string[]>> = {
  put: ['k', 'v'],
  append: ['k', 'v'],
  cas: ['k', 'old', 'new'],
  'lease grant': ['10s'],
  'lease keepalive': ['1'],
  'lease revoke': ['1'],
  'config set': ['max-voters=3'],
  'alerts set': ['http://127.0.0.1:9'],
  'domain add': ['a.example'],
  'domain remove': ['a.example'],
  deploy: ['f'],
  exec: ['notes', 'true'],
  'd1 migrate': [
    fileWith('wrangler.json', '{"d1_databases":[{"binding":"DB","migrations_dir":"."}]}'),
  ],
  'd1 execute': ['DB', 'SELECT 1'],
  'd1 export': ['DB', '-'],
  'bucket create': ['films'],
  'bucket access': ['films'],
  'bucket public': ['films'],
  'bucket private': ['films'],
  'bucket remove': ['films'],
  'bucket set': ['films'],
  'bucket cors': ['films'],
  'undo files': ['films'],
  'backup get': ['bucket/key', '-'],
  'backup restore': [fileURLToPath(new URL('../../fixtures/backup-1/target', import.meta.url))],
  'files put': ['-', 'films/k'],
  'files get': ['films/k', `${FOLDER}/fetched`],
  'files rm': ['films/k'],
  'files unshare': ['/v1/files?bucket=films&key=k&ticket=1.a'],
  'files where': ['films/k'],
  'snapshot restore': ['-'],
  'snapshot save': [`${FOLDER}/backup`],
}
const FLAGS: Readonly<Record<string, Invocation['flags']>> = {
  deploy: { rollback: true },
  'backup restore': { 'key-file': fileWith('key', 'the key of the fixture') },
  'layout set': { zone: 'a' },
  'user grant': { read: ['a/'] },
  'bucket set': { 'max-objects': '1' },
}
/**
 * `context add` saves flags, and reads no variable. `join` prints what it has read:
 * cli/inputs.test.ts. `run` and `supervise` first need FUSE, and then connect as `lock` does.
 */
const OTHERS = ['context add', 'join', 'start', 'run', 'supervise']

interface Setting {
  readonly flag: string
  readonly value: string
  readonly failure: RegExp
  /** The flag that means the same, where commands do not have this one. */
  readonly as?: string
}

const DAMAGED = fileWith('damaged', 'rp1short\n')
const SETTINGS: readonly Setting[] = [
  { flag: 'topic', value: 'rp1short', failure: /checksum is wrong/ },
  { flag: 'topic-file', value: `${FOLDER}/absent`, failure: /there is no topic file/ },
  { flag: 'topic-file', value: DAMAGED, failure: /checksum is wrong/ },
  { flag: 'default-topic-file', as: 'topic-file', value: DAMAGED, failure: /checksum is wrong/ },
  { flag: 'data', value: fileWith('no-directory', ''), failure: /no-directory/ },
  { flag: 'connect', value: 'ftp://h', failure: /takes ws:\/\// },
  { flag: 'context', value: 'absent', failure: /there is no context absent/ },
]
const CONFIG_KEYS = ['topic-file', 'default-topic-file', 'data']

interface Way {
  readonly flags?: Invocation['flags']
  readonly env?: Io['env']
  readonly json?: unknown
}

/** The error of the command, or what it has printed. */
async function outcomeOf(spec: CommandSpec, { flags, env, json }: Way): Promise<string> {
  const name = nameOf(spec)
  const output = new PassThrough()
  const io = {
    stdin: Readable.from([Buffer.from('{}')]),
    stdout: output,
    stderr: output,
    env: { RAFT_P2P_DATA_ROOT: FOLDER, ...env },
  } as unknown as Io
  const invocation: Invocation = {
    args: ARGUMENTS[name] ?? [...spec.usage.matchAll(/</g)].map(() => 'x'),
    flags: { ...FLAGS[name], ...flags },
    json: false,
    io,
    ...(json !== undefined && { config: { path: 'node.json', json } }),
  }
  try {
    await (await spec.load([]))('context NAME' in spec.flags ? withContext(invocation) : invocation)
    return `${output.read()}`
  } catch (error) {
    return failureOf(error).message
  }
}

for (const spec of COMMANDS.filter((one) => !OTHERS.includes(nameOf(one)))) {
  const own = Object.keys(spec.flags).map((flag) => flag.split(' ')[0])
  const settings = SETTINGS.filter(({ flag, as = flag }) => own.includes(as))
  if (settings.length === 0) continue
  test(nameOf(spec), async () => {
    assert.ok(own.includes('config'), 'it takes --config')
    for (const { flag, as = flag, value, failure } of settings) {
      const ways: Way[] = [{ flags: { [as]: value } }, { env: { [envNameOf(flag)]: value } }]
      if (CONFIG_KEYS.includes(flag)) ways.push({ json: { [flag]: value } })
      for (const way of ways) {
        const outcome = await outcomeOf(spec, way)
        assert.match(outcome, failure, `${JSON.stringify(way)}: ${outcome}`)
      }
    }
  })
}

test('flag over variable over config key over the context in use over the default file', async () => {
  const get = COMMANDS.find((one) => nameOf(one) === 'get') as CommandSpec
  const root = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  saveContexts(root, { current: 'c', contexts: [{ name: 'c', flags: { data: '/context' } }] })
  const env = { ...root, RAFT_P2P_TOPIC_FILE: '/variable' }
  const json = { 'topic-file': '/key' }
  assert.match(await outcomeOf(get, { flags: { 'topic-file': '/flag' }, env, json }), '/flag')
  assert.match(await outcomeOf(get, { env, json }), '/variable')
  assert.match(await outcomeOf(get, { env: root, json }), '/key')
  const byDefault = { 'default-topic-file': DAMAGED }
  assert.match(await outcomeOf(get, { env: root, json: byDefault }), '/context')
})

test.run()
