// timeout: 180 s
/** What another user of the machine can see or do while commands of a node run: the list of processes, and folders for everybody. */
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
  raft,
  runtimeCommand,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const secrets = suite('secrets of a user')
secrets.after(cleanUp)

const commandLine = (pid: number): string => readFileSync(`/proc/${pid}/cmdline`, 'latin1')

for (const runtime of ['node', 'bun', 'deno'] as const) {
  secrets(`on ${runtime} the list of processes shows no topic and no token`, async () => {
    if (process.platform !== 'linux') return
    const topic = randomTopic()
    const args = ['--no-lan', '--expect', '1']
    const node = new NodeProcess({ runtime, topic, data: temporaryDirectory(), args })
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
    await node.stop()
  })
}

secrets('a backup does not follow a link that another user has left', async () => {
  const data = temporaryDirectory()
  const folder = temporaryDirectory()
  const node = new NodeProcess({ data, args: ['--no-lan', '--expect', '1'] })
  await node.ready()
  const precious = join(folder, 'precious')
  writeFileSync(precious, 'do not touch')
  symlinkSync(precious, join(folder, 'backup.part'))
  const saved = await raft(['snapshot', 'save', join(folder, 'backup'), '--data', data])
  assert.is(saved.code, 0, saved.stderr)
  assert.is(readFileSync(precious, 'utf8'), 'do not touch')
  const file = lstatSync(join(folder, 'backup'))
  assert.is(file.isFile(), true)
  assert.is(file.mode & 0o777, 0o600)
  await node.stop()
})

secrets.run()
