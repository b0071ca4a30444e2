// timeout: 240 s
// long
/** The commands that the shell passes to the command line. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { http, raft, temporaryDirectory } from '../../support/process/harness.ts'
import { startS3Node } from '../../support/process/s3-cluster.ts'
import { fileWith } from '../etcd/programs.ts'
import { STATEFUL_APP } from '../functions/workerd/app-cluster.ts'
import { cleanUpDemos, DEMO_COMMAND, DemoProcess } from './demo-process.ts'

test.after.each(cleanUpDemos)

test('the demo on a terminal runs an app, and takes back a delete', async () => {
  const line = DEMO_COMMAND.map((word) => `'${word}'`).join(' ')
  const demo = new DemoProcess(
    ['script', '--quiet', '--flush', '--return', '--command', line, '/dev/null'],
    { TERM: 'xterm' },
  )
  const press = (keys: string, answer: RegExp) => {
    demo.running.write(keys)
    return demo.shows(answer)
  }
  const type = (text: string, answer = /\n/) =>
    demo.shows(/> $/).then(() => press(`${text}\r`, answer))
  const url = await type(`deploy ${STATEFUL_APP}`, /http:..127.0.0.1:\d+(?=\/fn)/)
  assert.is((await http(url, '/fn/stateful/instance')).status, 200)
  await type('d1 execute DB "SELECT 6 * 7 AS answer"', /\b42\b/)
  await type('functions logs stateful -f', /is ready/)
  demo.running.write('\u0003')
  await type('.kill n1', /killed/)
  await type('PUT a b', /Success/)
  await type('BUCKET CREATE photos')
  await type(`files put ${fileWith('smile')} "photos/a b"`)
  await type('raft-p2p points take')
  await type('files rm "photos/a b"')
  await type('undo files photos', /Type yes to go on: /)
  await press('no\r', /nothing was changed/)
  await type('undo files photos', /Type yes to go on: /)
  await press('yes\r', /yes/)
  await type('files get "photos/a b" -', /smile/)
  await type('exit')
  assert.is((await demo.running.ended()).code, 0)
  await demo.leavesNothing()
})

test("a script keeps its lines, its cluster and its token's limits", async () => {
  const node = await startS3Node({ args: ['--expect', '1'] })
  await node.ready()
  const here = ['--data', `${node.options.data}`]
  const lines = [
    'bucket create photos',
    'files put - photos/a',
    'user add app',
    'user list --data /',
    'files ls photos',
  ]
  const { code, stdout } = await raft(['repl', '--json', ...here], { input: lines.join('\n') })
  const [, piped, user, other, files] = stdout
    .trim()
    .split('\n')
    .map((one) => JSON.parse(one))
  assert.match(piped.message, 'reads standard input')
  assert.match(other.message, 'takes no --data')
  assert.equal([code, user.name], [1, 'app'], stdout)
  assert.not.match(JSON.stringify(files), '"a"')
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  const token = (await raft(['token', '--role', 'read', ...here])).stdout.trim()
  await raft(['context', 'add', 'far', '--connect', await node.url(), '--token', token], { env })
  const limited = await raft(['repl', '--context', 'far'], {
    env,
    input: 'bucket list\nhelp files put\nbucket remove photos',
  })
  assert.match(limited.stdout, /photos.*Usage: raft-p2p files put/s)
  assert.is(limited.code, 5)
})

test.run()
