// long
/**
 * What another user of the machine can see or do while commands of a node run: the list of
 * processes, and folders for everybody.
 */
import { lstatSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { randomTopic } from '../../../options/topic.ts'
import {
  cleanUp,
  eventually,
  NodeProcess,
  Running,
  type RuntimeName,
  raft,
  runtimeCommand,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const secrets = suite('secrets of a user')
secrets.after(cleanUp)

const commandLine = (pid: number): string => readFileSync(`/proc/${pid}/cmdline`, 'latin1')

const topic = randomTopic()
let onNode: NodeProcess

function start(runtime: RuntimeName): NodeProcess {
  const args = ['--no-lan', '--no-local', '--expect', '1']
  return new NodeProcess({ runtime, topic, data: temporaryDirectory(), args })
}

secrets.before(() => {
  onNode = start('node')
})

for (const runtime of ['node', 'bun', 'deno'] as const) {
  secrets(`on ${runtime} the list of processes shows no topic and no token`, async () => {
    if (process.platform !== 'linux') return
    const node = runtime === 'node' ? onNode : start(runtime)
    await node.url()
    assert.match(commandLine(node.pid), /raft-p2p join/)
    assert.not.match(commandLine(node.pid), topic)

    const token = 'a-token-that-is-a-secret'
    const shell = new Running({
      command: [
        ...runtimeCommand(runtime),
        'repl',
        '--connect',
        await node.url(),
        '--token',
        token,
      ],
      stdin: true,
    })
    await eventually('a title', () => commandLine(shell.pid).includes('raft-p2p repl'))
    assert.not.match(commandLine(shell.pid), token)
    await shell.kill()
    if (node !== onNode) await node.stop()
  })
}

secrets('a backup does not follow a link that another user has left', async () => {
  const { data = '' } = onNode.options
  const folder = temporaryDirectory()
  await onNode.ready()
  const precious = join(folder, 'precious')
  writeFileSync(precious, 'do not touch')
  symlinkSync(precious, join(folder, 'backup.part'))
  const saved = await raft(['snapshot', 'save', join(folder, 'backup'), '--data', data])
  assert.is(saved.code, 0, saved.stderr)
  assert.is(readFileSync(precious, 'utf8'), 'do not touch')
  const file = lstatSync(join(folder, 'backup'))
  assert.is(file.isFile(), true)
  assert.is(file.mode & 0o777, 0o600)
})

secrets.run()
