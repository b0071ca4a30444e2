// long
/** A state machine of one's own on the command line: `join --machine`, `call` and `ask`. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { connect } from '../../../client/node.ts'
import { patience } from '../../support/patience.ts'
import {
  agreed,
  cleanUp,
  NodeProcess,
  QUICK_ELECTIONS,
  ROOT,
  raft,
  startCluster,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const own = suite('a state machine on the command line')
own.after.each(cleanUp)

const VOTES = join(ROOT, 'examples/votes.js')

own('three nodes run it, and all of them answer', async () => {
  const nodes = startCluster(3, { args: ['--machine', VOTES] })
  await agreed(nodes)
  const urls = await Promise.all(nodes.map((node) => node.url()))
  const run = async (url: string | undefined, ...args: string[]): Promise<[number, string]> => {
    const { code, stdout, stderr } = await raft([...args, '--connect', `${url}`])
    return [code as number, stdout + stderr]
  }
  assert.equal(await run(urls[0], 'call', 'vote', 'tea'), [0, '1\n'])
  assert.equal(await run(urls[1], 'call', 'vote', 'tea'), [0, '2\n'])
  assert.equal(await run(urls[2], 'ask', 'counts'), [0, '{"tea":2}\n'])
  assert.equal(await run(urls[0], 'call', 'vote'), [1, 'raft-p2p: vote: vote for a drink\n'])
  const [code, text] = await run(urls[0], 'put', 'a', '1')
  assert.is(code, 1)
  assert.match(text, /this cluster runs the state machine "votes", which has no keys/)
  for (const url of urls) assert.equal(await run(url, 'ask', 'counts'), [0, '{"tea":2}\n'])
})

own('a file that exports no machine is refused before the node starts', async () => {
  const folder = temporaryDirectory()
  const broken = {
    'none.mjs': 'export default 1',
    'wrong.mjs': 'export default }',
    'gone.mjs': null,
  }
  for (const [name, text] of Object.entries(broken)) {
    if (text !== null) writeFileSync(join(folder, name), text)
    const { code, stderr } = await raft(['join', 'a phrase', '--machine', join(folder, name)])
    assert.is(code, 2, stderr)
    assert.match(stderr, `--machine ${join(folder, name)}`)
  }
})

for (const runtime of ['node', 'bun', 'deno'] as const) {
  own(`${runtime}: an endless loop ends the node, and repaired code goes on`, async () => {
    const file = join(temporaryDirectory(), 'counter.mjs')
    const counter = readFileSync(join(ROOT, 'examples/machines/counter.js'), 'utf8')
    writeFileSync(file, counter.replace('state.count +=', 'while (amount === 13);\n$&'))
    const limit = ['--machine-timeout', `${500 * patience()}`]
    const args = ['--expect', '1', '--machine', file, ...limit, ...QUICK_ELECTIONS]
    const node = new NodeProcess({ runtime, args, data: temporaryDirectory() })
    const db = await connect(await node.ready())
    assert.is(await db.call('add', [1]), 1)
    db.call('add', [13]).catch(() => {})
    const { reason } = await node.running.waitForEvent('node.failed')
    assert.match(`${reason}`, '"counter-js@1" failed at the function "add": it did not return')
    await node.running.ended()
    await db.close()
    writeFileSync(file, counter)
    node.restart()
    assert.is((await raft(['ask', 'count', '--connect', await node.ready()])).stdout, '14\n')
    assert.is((await node.stop()).code, 0)
  })
}

own('its secret can be revoked, although it has no users', async () => {
  const data = temporaryDirectory()
  const args = ['--machine', VOTES, '--expect', '1', '--no-lan', ...QUICK_ELECTIONS]
  const node = new NodeProcess({ data, args })
  await node.ready()
  const run = async (...words: string[]): Promise<string> => {
    const { code, stdout, stderr } = await raft([...words, '--data', data])
    assert.is(code, 0, stderr)
    return stdout
  }
  assert.is(await run('call', 'vote', 'tea'), '1\n')
  for (const flags of [[], ['--replace-keys']]) {
    const before = await run('token', '--role', 'write')
    await run('token', 'rotate', '--revoke', ...flags)
    assert.is.not(await run('token', '--role', 'write'), before)
  }
  assert.is(await run('ask', 'counts'), '{"tea":1}\n')
})

own.run()
