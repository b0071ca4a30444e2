// long
/** What commands say beforehand, and of what they lack, while three members become one. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  agreed,
  cleanUp,
  eventually,
  NodeProcess,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { writeFiles } from '../../support/project-files.ts'

const cwd = writeFiles(temporaryDirectory(), {
  'app.js': 'export default { fetch: () => new Response() }',
  'photos/cat.jpg': new Uint8Array(50_000),
})
let n1: NodeProcess
let n2: NodeProcess
let n3: NodeProcess

/** Returns the exit code and the output, as in `0: OK`. */
async function run(line: string): Promise<string> {
  const env = { RAFT_P2P_DATA: `${n1.options.data}` }
  const { code, stdout, stderr } = await raft(line.split(' '), { env, cwd })
  return `${code}: ${stdout}${stderr}`
}

async function prints(line: string, expected: RegExp): Promise<void> {
  const output = await run(line)
  assert.match(output, expected, `${line}: ${output}`)
}

const test = suite('absent members')
test.before(async () => {
  const start = (name: string, ...args: string[]): NodeProcess =>
    new NodeProcess({
      data: temporaryDirectory(),
      args: ['--name', name, '--no-lan', '--dht', 'off', ...args],
    })
  n1 = start('n1')
  const peer = (await n1.url()).replace('http', 'ws')
  n2 = start('n2', '--peer', peer)
  n3 = start('n3', '--peer', peer)
  await Promise.all([n1, n2, n3].map((one) => one.ready()))
  await agreed([n1, n2, n3])
})
test.after(cleanUp)

test('`files put` names the bucket that must be created', async () => {
  for (const source of ['photos/cat.jpg', 'photos'])
    await prints(`files put ${source} album`, /^3: .*bucket create album/s)
})

test('`undo` of what no point has names the backups', async () => {
  await run('bucket create album')
  await run('points take')
  await prints('undo files album/gone', /^3: .*Check the spelling.*--from backup/s)
})

test('the plan of `leave` says what stays on the machine, and refuses an impossible drain', async () => {
  await run('files put photos/cat.jpg album')
  await eventually('the chunk', async () => (await n1.status()).objects?.fewestCopies === 3)
  await prints('leave --drain --dry-run', /^1: .*needs 3 other members/s)
  await prints('leave --dry-run', /^0: .*secret.*token rotate --revoke/s)
})

test('`functions logs` names a member that is down', async () => {
  await run('deploy shop app.js --engine built-in')
  await n3.kill()
  await eventually('a leader without n3', async () => {
    const { leaderId, members } = await n1.status()
    const down = members.find(({ link }) => link === 'down')
    return down !== undefined && leaderId !== null && leaderId !== down.memberId
  })
  await prints('functions logs shop', /^0: .*n3 is down/s)
})

test('`leave --dry-run` is refused as `leave` is', async () => {
  await prints('leave --dry-run', /^1: .*does not reach n3/s)
  await prints('leave --dry-run --one-voter', /^0: /)
  await prints('leave', /^1: .*does not answer/s)
})

test('without a majority, reads point to --stale', async () => {
  await n2.kill()
  await n1.running.waitForEvent('alarm.raised', ({ kind }) => kind === 'no-quorum')
  await prints('get a', /^4: .*add --stale/s)
  await prints('bucket list', /^4: .*add --stale/s)
  await prints('bucket list --stale', /^0: .*album/s)
})

test.run()
