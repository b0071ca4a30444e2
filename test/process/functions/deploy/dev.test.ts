// timeout: 300 s
// long
/** `raft-p2p dev` as a developer uses it. */
import { existsSync, readdirSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  cleanUp,
  eventually,
  http,
  Running,
  runtimeCommand,
  temporaryDirectory,
} from '../../../support/process/harness.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { projectOf } from './apps.ts'

const dev = suite('dev')
dev.after(cleanUp)

const FILES = {
  'wrangler.json': {
    name: 'app',
    main: 'src/index.ts',
    vars: { WHO: 'nobody' },
    kv_namespaces: [{ binding: 'KV' }],
    assets: { directory: 'public' },
  },
  '.dev.vars': '# local\nWHO="a developer"\n',
  'public/a.txt': 'a',
  'src/word.ts': "export const word: string = 'hello'",
  'src/index.ts': `import { word } from './word'
  export default {
    async fetch(request: Request, env: any) {
      console.log('asked for', new URL(request.url).pathname)
      if (request.method === 'PUT') await env.KV.put('mark', '!')
      return new Response(word + ' ' + env.WHO + await env.KV.get('mark'))
    },
  }`,
}

async function start(folder: string, ...flags: string[]) {
  const temporary = temporaryDirectory()
  const command = [...runtimeCommand('node'), 'dev', folder, '--port', '0', ...flags]
  // It must not follow the variables of another cluster.
  const env = { TMPDIR: temporary, RAFT_P2P_CONNECT: 'ws://127.0.0.1:1', RAFT_P2P_EXPECT: '3' }
  const running = new Running({ command, env })
  const prints = (pattern: RegExp) =>
    eventually(
      () => running.tail(),
      () => pattern.exec(running.stdout + running.stderr)?.[0],
    )
  return { running, temporary, prints }
}

/** It serves each saved version, outlasts errors, and leaves nothing. */
async function develop(engine: string, ...flags: string[]): Promise<void> {
  const folder = projectOf({ ...FILES, 'src/word.ts': 'export const word = ' })
  const { running, temporary, prints } = await start(folder, ...flags)
  await prints(/src\/word.ts:1:21: Unexpected end of file/)
  writeFiles(folder, { 'src/word.ts': FILES['src/word.ts'] })
  const url = await prints(/http:\/\/127.0.0.1:\d+/)
  await prints(new RegExp(`engine ${engine}`))
  const saved = (files: Record<string, string>, path: string, wanted: string) => {
    writeFiles(folder, files)
    return eventually(wanted, async () => (await http(url, path)).text === wanted)
  }
  assert.is((await http(url, '/first', { method: 'PUT' })).text, 'hello a developer!')
  await prints(/asked for \/first/)

  writeFiles(folder, { 'src/word.ts': "export { word } from './new/word'" })
  await prints(/Could not resolve ".\/new\/word"/)
  assert.is((await http(url, '/')).text, 'hello a developer!')
  await saved({ 'src/new/word.ts': "export const word = 'bye'" }, '/', 'bye a developer!')
  await saved({ '.dev.vars': '' }, '/', 'bye nobody!')
  await saved({ 'public/b/c.txt': 'c' }, '/b/c.txt', 'c')

  running.signal('SIGINT')
  assert.is((await running.exited).code, 0)
  assert.equal(readdirSync(temporary), [])
  assert.equal(readdirSync(folder).sort(), [
    '.dev.vars',
    'node_modules',
    'public',
    'src',
    'wrangler.json',
  ])
}

dev('it serves each save on workerd by default', () => develop('workerd'))
dev('it serves each save on the built-in engine', () => develop('built-in', '--engine', 'built-in'))

dev('it names a new migration without a save of the code', async () => {
  const d1_databases = [
    { binding: 'A', database_name: 'flat' },
    {
      ...{ binding: 'B', database_name: 'nested' },
      ...{ migrations_dir: 'sql', migrations_pattern: 'sql/*/migration.sql' },
    },
  ]
  const folder = projectOf({
    ...FILES,
    'wrangler.json': { ...FILES['wrangler.json'], d1_databases },
    'sql/1/notes.txt': '',
  })
  const { running, prints } = await start(folder)
  await prints(/version 1: /)
  for (const [path, named] of [
    ['migrations/1.sql', /flat has unapplied migrations: 1.sql\./],
    ['migrations/2.sql', /flat has unapplied migrations: 1.sql, 2.sql\./],
    ['sql/1/migration.sql', /nested has unapplied migrations: 1\/migration.sql\./],
  ] as const) {
    writeFiles(folder, { [path]: 'select 1' })
    await prints(named)
  }
  assert.not.match(running.stdout, 'version 2')
})

dev('after kill -9 its node ends too, and deletes its data', async () => {
  const { running, prints } = await start(projectOf(FILES))
  const directory = await prints(/(?<=--data )\S+(?=\n)/)
  assert.ok(existsSync(directory))
  running.signal('SIGKILL')
  await eventually('the data is gone', () => !existsSync(directory))
})

dev.run()
