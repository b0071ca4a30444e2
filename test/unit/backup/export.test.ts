/** `export --all` with awkward names, interruptions and faults. Apps are in process/backup/. */
import { hash, randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Backups } from '../../../backup/calls/backups.ts'
import type { ExportOptions } from '../../../backup/calls/types.ts'
import type { Client } from '../../../client/client.ts'
import { askFiles } from '../../../client/file-requests.ts'
import { withSqlite } from '../../../functions/databases/sqlite-file.ts'
import { unpackFixture } from '../../fixtures/packed.ts'
import { BackupLab, filesIn, flipBit, outputOf } from '../../support/backup-lab.ts'
import { MockS3 } from '../../support/mock-s3.ts'
import { Running, runtimeCommand } from '../../support/process/harness.ts'
import { mountDisk } from '../../support/process/mount-disk.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'

const PLAIN = ['Twin', 'a/b', 'e\u0301', 'line\u2028 "x":*', '-rf', 'manifest.json', 'STRASSE']
const AWKWARD = [
  ...['..', '../../../out', '/etc/x', './x', 'x//y', 'a', 'A', 'twin', '\u00e9', 'straße'],
  ...['nul\0', 'new\nline', '..\\..\\x', 'é'.repeat(128), 'full/'],
]
const LARGE = randomBytes(2 ** 21 + 5)
let lab: BackupLab
let client: Client

const fresh = () => join(temporaryDirectory(), 'out')
const textAt = (...path: string[]) => fs.readFileSync(join(...path), 'utf8')
const holds = async () => (await askFiles(client, 'holds', {})).head

/** Checks that a folder has exactly the files of its manifest, and returns their paths by name. */
function checked(folder: string): Map<string, string> {
  const paths = new Map<string, string>()
  for (const { path, sha256, renamed } of JSON.parse(textAt(folder, 'manifest.json')).files) {
    assert.is(hash('sha256', fs.readFileSync(join(folder, path))), sha256, path)
    paths.set(renamed?.name ?? path, path)
  }
  assert.equal(filesIn(folder), [...paths.values(), 'SHA256SUMS', 'manifest.json'].sort())
  return paths
}

/** Returns the folder of an export that was stopped within the large file, which comes last. */
async function interrupted(options: ExportOptions = {}): Promise<string> {
  const folder = fresh()
  const stop = new AbortController()
  const failure = await new Backups(client)
    .export(folder, {
      ...options,
      signal: stop.signal,
      onProgress: ({ stage, bytes }) => stage === 'exporting' && bytes > 2 ** 20 && stop.abort(),
    })
    .catch((error) => error)
  assert.is(failure.code, 'aborted')
  assert.not(fs.existsSync(join(folder, 'buckets/videos/large')))
  return folder
}

test.before(async () => {
  lab = await BackupLab.start()
  client = await lab.node.client()
  for (const bucket of ['names', 'videos', 'empty'])
    await askFiles(client, 'createBucket', { bucket, isPublic: false })
  for (const key of [...PLAIN, ...AWKWARD]) await client.files.put('names', key, `of ${key}`)
  await client.files.put('names', 'marker/', '')
  await client.files.put('videos', 'large', LARGE)
  // These fill several pages of the spool.
  await Promise.all(Array.from({ length: 300 }, (_, at) => client.put(`k/${at}`, randomBytes(700))))
  await client.put('functions/mine', 'no app')
  await lab.raft('backup init T')
  await lab.raft('backup run T')
})
test.after(() => lab.node.stop())

test('each name keeps its content and stays in the folder, from the cluster as from a backup', async () => {
  const before = await holds()
  for (const from of ['', ' --from T']) {
    const folder = fresh()
    assert.match(await lab.raft(`export --all ${folder}${from}`), `has ${AWKWARD.length} files`)
    const paths = checked(folder)
    for (const key of [...PLAIN, ...AWKWARD]) {
      const path = `${paths.get(`buckets/names/${key}`)}`
      assert.equal(
        [textAt(folder, path), path.startsWith('renamed/')],
        [`of ${key}`, AWKWARD.includes(key)],
      )
    }
    assert.ok(LARGE.equals(fs.readFileSync(join(folder, 'buckets/videos/large'))))
    for (const path of ['empty', 'names/marker'])
      assert.equal(fs.readdirSync(join(folder, 'buckets', path)), [])
    assert.equal(fs.readdirSync(join(folder, '..')), ['out'])
    assert.is(fs.statSync(folder).mode & 0o777, 0o700)
    assert.match(await lab.raft(`export --all ${folder}`, 1), 'must be empty')
  }
  assert.equal(await holds(), before)
})

test('its keys are those of a plain export, and import reads them back', async () => {
  const folder = fresh()
  await client.put('brief', 'x', { ttlMs: 600_000 })
  await client.lock('held', () => lab.raft(`export --all ${folder}`))
  await lab.raft(`export ${folder}.jsonl`)
  const [, brief = '', ...rest] = textAt(folder, 'keys.jsonl').split('\n')
  const { ttlMs } = JSON.parse(brief)
  assert.ok(ttlMs > 400_000 && ttlMs < 610_000, brief)
  assert.equal(rest.slice(0, -2), textAt(`${folder}.jsonl`).split('\n').slice(2, -2))
  await client.delete('functions/mine')
  await lab.raft(`import ${folder}/keys.jsonl --yes`)
  assert.is(await client.get('functions/mine'), 'no app')
})

test('a resumed export keeps its instant and its finished files, and replaces a damaged one', async () => {
  const folder = await interrupted()
  const kept = join(folder, 'buckets/names/-rf')
  const { ctimeMs } = fs.statSync(kept)
  flipBit(join(folder, 'buckets/names/Twin'))
  fs.rmSync(join(folder, 'keys.jsonl'), { force: true })
  fs.appendFileSync(join(folder, '.unfinished/journal'), '{"part":"to')
  await client.put('later', '1')
  await client.files.put('videos', 'large', 'replaced')
  try {
    assert.match(
      await lab.raft(`export --all ${folder} --secrets`, 1),
      'it began without --secrets',
    )
    assert.match(await lab.raft(`export --all ${folder} --from T`, 1), 'it is from cluster')
    assert.match(await lab.raft(`export --all ${folder}`), 'resumed')
  } finally {
    await client.files.put('videos', 'large', LARGE)
  }
  checked(folder)
  assert.ok(LARGE.equals(fs.readFileSync(join(folder, 'buckets/videos/large'))))
  assert.not.match(textAt(folder, 'keys.jsonl'), '"later"')
  assert.equal(
    [textAt(folder, 'buckets/names/Twin'), fs.statSync(kept).ctimeMs],
    ['of Twin', ctimeMs],
  )
})

test('it resumes without its hold and its journal, and from its own backup beside a newer one', async () => {
  const folder = await interrupted()
  for (const blob of await holds()) await askFiles(client, 'removePoint', { blob })
  fs.rmSync(join(folder, '.unfinished/journal'))
  assert.match(await lab.raft(`export --all ${folder}`), `has ${AWKWARD.length} files`)
  checked(folder)

  const other = await interrupted({ from: { target: lab.folder, key: null } })
  await lab.raft('backup run T')
  assert.match(await lab.raft(`export --all ${other} --from T --at 2`, 1), 'needs backup 1')
  assert.match(await lab.raft(`export --all ${other} --from T`), 'from backup 1, resumed')
})

test('no planted link leads a write out of the folder', async () => {
  const folder = await interrupted()
  const outside = temporaryDirectory()
  const victim = join(outside, 'victim')
  fs.writeFileSync(victim, 'mine')
  const links = {
    'buckets/videos/large': victim,
    'buckets/videos': outside,
    renamed: outside,
    'manifest.json': victim,
    '.unfinished/journal': victim,
  }
  for (const [path, target] of Object.entries(links)) {
    fs.rmSync(join(folder, path), { recursive: true, force: true })
    fs.symlinkSync(target, join(folder, path))
    assert.match(await lab.raft(`export --all ${folder}`, 1), `${path} must be the export's own`)
    fs.unlinkSync(join(folder, path))
  }
  for (const path of ['.unfinished/journal', 'buckets/names/Twin']) {
    fs.rmSync(join(folder, path), { force: true })
    fs.linkSync(victim, join(folder, path))
  }
  await lab.raft(`export --all ${folder}`)
  assert.equal([fs.readdirSync(outside), textAt(victim)], [['victim'], 'mine'])
})

test('a missing chunk is named, spares the other files, and is fetched by a repetition', async () => {
  const folder = fresh()
  const line = `export --all ${folder} --from ${lab.target}`
  fs.renameSync(join(lab.folder, 'chunks'), `${lab.folder}.away`)
  const output = await outputOf(line, 1).finally(() =>
    fs.renameSync(`${lab.folder}.away`, join(lab.folder, 'chunks')),
  )
  assert.match(output, /^buckets\/videos\/large: chunks\S+ is missing\nNOT WHOLE/)
  assert.is(JSON.parse(textAt(folder, 'manifest.json')).isWhole, false)
  assert.equal(
    ['SHA256SUMS', 'buckets/videos/large', 'buckets/names/a/b'].map((path) =>
      fs.existsSync(join(folder, path)),
    ),
    [false, false, true],
  )
  await outputOf(line)
  assert.ok(checked(folder).has('buckets/videos/large'))
})

const disk = fresh()
const unmount = mountDisk(disk, 2 ** 22)
;(unmount ? test : test.skip)(
  'a full disk is told at each step, and the export resumes',
  async () => {
    const line = `export --all ${disk}/out`
    try {
      for (const room of [2 ** 16, 2 ** 20]) {
        fs.writeFileSync(join(disk, 'filler'), Buffer.alloc(2 ** 22 - room))
        assert.match(await lab.raft(line, 1), 'is full')
        assert.not(fs.existsSync(join(disk, 'out/manifest.json')))
      }
      fs.rmSync(join(disk, 'filler'))
      assert.match(await lab.raft(line), 'resumed')
      checked(join(disk, 'out'))
    } finally {
      unmount?.()
    }
  },
)

test('the backups of 0.4.0 and 0.5.0 give their apps, with sound databases', async () => {
  const expected = {
    1: /^apps\/stateful\/(d1\/main|objects\/Cell\/)/,
    2: /^apps\/site\/(d1\/main|workflows\/orders\/)/,
  }
  for (const [format, pattern] of Object.entries(expected)) {
    const target = temporaryDirectory()
    const folder = fresh()
    unpackFixture(
      fileURLToPath(new URL(`../../fixtures/backup-${format}/plain`, import.meta.url)),
      target,
    )
    await new Backups().export(folder, { from: { target, key: null } })
    const databases = [...checked(folder).keys()].filter((path) => pattern.test(path))
    assert.is(databases.length, format === '1' ? 3 : 2)
    const sql = 'SELECT DISTINCT integrity_check FROM pragma_integrity_check, sqlite_schema'
    for (const path of databases)
      assert.equal(await withSqlite(join(folder, path), (one) => one.all(sql)), [
        { integrity_check: 'ok' },
      ])
  }
})

test('a flag that would be ignored is refused', async () => {
  for (const flags of ['--secrets', '--from T', '--all --at 1', '--all --prefix a'])
    assert.match(await lab.raft(`export ${fresh()} ${flags}`, 2), /needs --|takes no --/)
  assert.match(await lab.raft('export --all', 2), 'needs a folder')
})

test('a refusal of the cluster names the export, and no backup', async () => {
  const db = await lab.node.client()
  const status = await db.status()
  db.status = async () => ({ ...status, leaderId: null })
  assert.match(
    await new Backups(db).export(fresh()).then(String, String),
    'an export needs a majority',
  )
})

test('Ctrl-C says how to resume', async () => {
  const mock = await MockS3.start()
  const env = { AWS_ACCESS_KEY_ID: 'dummy', AWS_SECRET_ACCESS_KEY: 'dummy' }
  const named = { target: mock.url, key: null, env }
  await new Backups(client).init(named)
  await new Backups(client).run(named)
  const words = ['export', '--all', fresh(), '--from', mock.url, '--no-encryption']
  const running = new Running({ command: [...runtimeCommand('node'), ...words], env })
  mock.fault = (_, key) => {
    if (!key.includes('chunks/')) return null
    running.signal('SIGINT')
    return 'reset'
  }
  assert.is((await running.ended()).signal, 'SIGINT')
  assert.match(running.stderr, 'Repeat the command to resume it')
})

test('an export and backup get give a file its stored date and executable bit', async () => {
  const file = fresh()
  const folder = fresh()
  const extracted = fresh()
  fs.writeFileSync(file, 'true', { mode: 0o755 })
  fs.utimesSync(file, 1_433_116_800, 1_433_116_800)
  await lab.raft(`files put ${file} empty/run.sh`)
  await lab.raft('backup run T')
  await lab.raft(`export --all ${folder}`)
  await lab.raft(`backup get T empty/ ${extracted}`)
  await lab.raft(`backup get T empty/run.sh ${file}.single`)
  for (const path of [`${folder}/buckets/empty/run.sh`, `${extracted}/run.sh`, `${file}.single`]) {
    const { mtimeMs, mode } = fs.statSync(path)
    assert.equal([mtimeMs, mode & 0o100], [1_433_116_800_000, 0o100], path)
  }
  assert.match(await lab.raft(`backup get T empty/ ${extracted}`), '(0 files')
})

test('backup get compares the content of a file that is there, and not its date', async () => {
  const file = fresh()
  const folder = fresh()
  fs.writeFileSync(file, 'whole')
  await lab.raft(`files put ${file} empty/same/a`)
  await lab.raft('backup run T')
  const get = () => lab.raft(`backup get T empty/same/ ${folder}`).catch(String)
  await get()
  const { mtime } = fs.statSync(`${folder}/a`)
  fs.writeFileSync(`${folder}/a`, 'wh0le')
  fs.utimesSync(`${folder}/a`, mtime, mtime)
  assert.match(await get(), 'exists with other content')
  fs.writeFileSync(`${folder}/a`, 'whole')
  fs.utimesSync(`${folder}/a`, 1e9, 1e9)
  assert.match(await get(), '1 already there')
})

test.run()
