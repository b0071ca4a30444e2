// long
/** A node that starts before its machine has an address. The interfaces come from a file. */
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  cleanUp,
  eventually,
  Running,
  raft,
  runtimeCommand,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { writeFiles } from '../../support/project-files.ts'

const PRELOAD = `require('node:os').networkInterfaces = () =>
  JSON.parse(require('node:fs').readFileSync(__dirname + '/interfaces.json'))
require('node:module').syncBuiltinESMExports()`

test.after(cleanUp)

test('the S3 address follows the network, and `start` says that its line cannot', async () => {
  const folder = writeFiles(temporaryDirectory(), { 'os.cjs': PRELOAD, 'interfaces.json': '{}' })
  const data = temporaryDirectory()
  const flags = '--dht off --no-lan --listen 0.0.0.0:0 --s3=0.0.0.0:0 --functions=false'.split(' ')
  const node = new Running({
    command: [...runtimeCommand('node'), 'start', '--data', data, ...flags],
    env: { NODE_OPTIONS: `--require ${join(folder, 'os.cjs')}` },
  })
  await eventually(
    () => node.tail(),
    () => node.stdout.includes('--peer=ws://127.0.0.1'),
  )
  const eth0 = [{ address: '127.0.0.7', family: 'IPv4', internal: false, cidr: '127.0.0.7/8' }]
  writeFiles(folder, { 'interfaces.json': JSON.stringify({ eth0 }) })
  const { stdout } = await raft(['status', '--json', '--data', data])
  assert.match(stdout, '"s3Url":"http://127.0.0.7:')
  assert.match(node.stdout, 'has no network address yet')
})

test.run()
