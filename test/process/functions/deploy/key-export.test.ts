// timeout: 100 s
// long
/**
 * `export` and `import` copy a user's keys in a cluster that has apps, and leave the apps alone.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { BUILD } from '../../../support/process/disk-cluster.ts'
import { cleanUp, eventually, temporaryDirectory } from '../../../support/process/harness.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { type AppNode, startApps } from '../workerd/app-cluster.ts'

test.after(cleanUp)

test('an export imports whole, and a file with the keys of apps changes no app', async () => {
  const app = (await startApps([BUILD]))[0] as AppNode
  await app.raft('deploy', 'site', writeFiles(temporaryDirectory(), { 'index.html': 'home' }))
  const watcher = writeFiles(temporaryDirectory(), { 'a.js': 'export default { changed() {} }' })
  await app.raft('deploy', 'watcher', join(watcher, 'a.js'), '--watch', 'apps/watcher/')
  const cursor = ['get', 'functions/watcher/place']
  await eventually("the watch's cursor", async () => (await app.attempt(cursor)).code === 0)
  const own = ['a', 'functions/no-app/versions/1', 'functions/no-app/failed']
  for (const key of own) await app.raft('put', key, 'exported')
  const record = await app.raft('get', 'functions/site')
  const file = join(temporaryDirectory(), 'keys.jsonl')
  const importAll = async (): Promise<string> => {
    for (const key of own) await app.raft('del', key)
    const { code, stderr } = await app.attempt(['import', file, '--yes'])
    assert.is(code, 0, stderr)
    for (const key of own) assert.is(await app.raft('get', key), 'exported')
    assert.is(await app.raft('get', 'functions/site'), record)
    return stderr
  }

  const said = await app.raft('export', file)
  assert.match(said, /3 keys.*left out: .*\d+ keys of apps/, said)
  assert.is(await importAll(), '')
  assert.match(await app.raft('export', '--prefix', 'functions/'), '"functions/site"')

  const older = { key: 'functions/site', value: record.replace('"version":1', '"version":0') }
  assert.is.not(older.value, record)
  const lines = [older, ...own.map((key) => ({ key, value: 'exported' }))]
  writeFileSync(file, lines.map((one) => JSON.stringify(one)).join('\n'))
  assert.match(await importAll(), '1 key of apps')
})

test.run()
