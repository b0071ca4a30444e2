/** The count of I/O threads is that of the running pool, whatever the environment says later. */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ROOT } from '../../runner/options.ts'
import { TYPESCRIPT } from '../../runner/run-file.ts'

const PROGRAM = `
  import { stat } from 'node:fs/promises'
  import { countIoThreads } from '${pathToFileURL(join(ROOT, 'objects/in-node/io-threads.ts'))}'
  await stat('.')
  process.env.UV_THREADPOOL_SIZE = '64'
  process.stdout.write(String(countIoThreads()))
`
// libuv names its threads since 1.50.
const hasNames = process.platform === 'linux' && Number(process.versions.uv.split('.')[1]) >= 50

for (const size of [2, 32]) {
  test(`a pool of ${size} threads is counted, or taken for four if they have no names`, () => {
    const args = ['--import', TYPESCRIPT, '--input-type=module', '--eval', PROGRAM]
    const env = { ...process.env, UV_THREADPOOL_SIZE: `${size}` }
    const count = Number(execFileSync(process.execPath, args, { cwd: ROOT, env }))
    assert.is(count, hasNames ? size : 4)
  })
}

test.run()
