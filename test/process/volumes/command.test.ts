// timeout: 300 s
// long
/** What `run` does with the user's folder, token and program. */

import fs from 'node:fs'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { isMissing } from '../../../cli/run/installed.ts'
import { askFiles } from '../../../client/file-requests.ts'
import { Contents } from '../../../volumes/copy/contents.ts'
import { LocalCopy } from '../../../volumes/copy/local-copy.ts'
import { VolumeFolder } from '../../../volumes/folder.ts'
import {
  cleanUp,
  eventually,
  http,
  ROOT,
  Running,
  raft,
  runtimeCommand,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { asAdmin } from '../../support/process/s3-cluster.ts'
import { childrenOf } from '../functions/function-node.ts'
import { type Machine, machinesOf, mayMount, primaryOf } from './lab.ts'
import { callAt, treeOf } from './random-calls.ts'

const mounted = mayMount() ? test : test.skip
test.after.each(cleanUp)

const two = async (nodes = 1) => (await machinesOf(2, nodes)) as [Machine, Machine]

mounted(
  'the first run takes over the files, and another folder with files is refused',
  async () => {
    const [first, second] = await two()
    fs.mkdirSync(first.folder)
    for (let step = 0; step < 500; step++) callAt(first.folder, 1, step)
    const tree = treeOf(first.folder)
    first.start()
    await first.says('is the primary')
    assert.equal(await first.ask('/tree'), tree)
    assert.equal(treeOf(join(first.folder, 'raft-p2p-volume/originals')), tree)

    fs.mkdirSync(second.folder)
    fs.writeFileSync(join(second.folder, 'mine'), 'mine')
    assert.is((await second.start().ended()).code, 1)
    assert.match(second.run.stderr, /must be empty, but it has mine\n.*move these away/)
    assert.equal(fs.readdirSync(second.folder), ['mine'])
    fs.rmSync(join(second.folder, 'mine'))
    second.start()
    await second.says('a replica')
    await first.run.kill()
    assert.equal(await second.ask('/tree'), tree)
  },
)

mounted(
  'a token for this volume is enough, and one that only reads is told what it lacks',
  async () => {
    const machines = await two(2)
    const [first, second] = machines
    const tokenOf = async (...words: string[]) =>
      (await raft(['user', 'add', ...words, '--data', `${first.node.options.data}`])).stdout.trim()
    const flagsOf = async ({ node }: Machine, token: string) => [
      ...['--connect', (await node.url()).replace('http', 'ws'), '--token', token],
    ]
    const reader = await tokenOf('reader', '--read', 'volumes/', '--read-bucket', 'vol-notes')
    assert.is((await first.start(await flagsOf(first, reader)).ended()).code, 5)
    assert.match(first.run.stderr, '--write volumes/notes/ --write-bucket vol-notes')
    const token = await tokenOf('notes', '--write', 'volumes/notes/', '--write-bucket', 'vol-notes')
    for (const one of machines) one.start(await flagsOf(one, token))
    await primaryOf(machines)
    await first.sh('echo shared > value')
    assert.is(await second.sh('cat value'), 'shared\n')
    // A caller that has ended its half of the connection still gets the answer.
    for (const { host, port } of machines)
      assert.match(await text(connect({ host, port }).end('GET /tree HTTP/1.0\r\n\r\n')), 'value')
  },
)

mounted(
  'a program that fails is started again, and then moves on; its children end with it',
  async () => {
    const machines = await two()
    const [first, second] = machines
    first.start()
    await first.says('is the primary')
    second.start()
    await second.says('a replica')
    await first.sh('echo kept > value')
    for (let count = 1; count <= 3; count++) {
      await first.ask('/exit?code=7').catch(() => {})
      await eventually('the failure', () => first.run.stderr.split('exit code 7').length > count)
    }
    await first.says('exit code 7, and is started again')
    await second.says('is the primary')
    const marker = `1000.${process.pid}`
    assert.is(await first.sh(`setsid sleep ${marker} >/dev/null 2>&1 & cat value`), 'kept\n')
    const isRunning = () =>
      fs.readdirSync('/proc').some((pid) => {
        try {
          return fs.readFileSync(`/proc/${pid}/cmdline`, 'latin1') === `sleep\0${marker}\0`
        } catch {
          return false
        }
      })
    await eventually('the child', isRunning)
    await second.run.kill()
    await eventually('the end of the child', () => !isRunning())
  },
)

mounted(
  'a child of the program gets time to save at a stop, and an outside reader does not delay it',
  async () => {
    const [first, second] = await two()
    first.start()
    await first.says('is the primary')
    await first.sh(
      `sh -c 'trap "sleep 0.5; echo saved > late; exit" TERM; touch ready; while :; do sleep 0.1; done' >/dev/null 2>&1 &`,
    )
    await eventually('the child', async () => (await first.sh('ls')) === 'ready\n')
    const namespace = childrenOf(first.run.pid).at(-1)
    const reader =
      process.getuid?.() === 0 ? fs.openSync(`/proc/${namespace}/root${first.folder}`, 'r') : null
    assert.is((await first.run.stop(20_000)).code, 0, first.run.tail())
    if (reader !== null) fs.closeSync(reader)
    second.start()
    await second.says('is the primary')
    assert.is(await second.sh('cat late'), 'saved\n')
  },
)

mounted("another process on the program's port gets no caller", async () => {
  const [first, second] = await two()
  const other = createServer((socket) =>
    socket.on('error', () => {}).end('HTTP/1.0 200 OK\r\n\r\n"other"'),
  )
  other.unref().listen(second.target, '127.0.0.1')
  assert.is((await second.start().ended()).code, 1)
  assert.match(second.run.stderr, 'another process listens there')
  first.start()
  await first.says('is the primary')
  await first.run.stop()
  second.start()
  await second.says('another process listens there')
  const answer = second.ask('/tree')
  await second.says('keeps failing here')
  other.close()
  first.start()
  assert.equal(await answer, [])
})

mounted('files that have changed after an interrupted first run are not moved away', async () => {
  const path = temporaryDirectory()
  const { signal } = new AbortController()
  fs.writeFileSync(join(path, 'notes'), 'old')
  const folder = await VolumeFolder.open(path, 'notes')
  await folder.import('id', { isLocal: () => false, keepsLinks: false, say() {} }, signal)
  fs.writeFileSync(join(path, 'notes'), 'newer')
  assert.match(
    (await folder.join('id', signal).catch(String)) as string,
    'must be empty, but it has notes',
  )
  await folder.close()
  assert.is(fs.readFileSync(join(path, 'notes'), 'utf8'), 'newer')
})

mounted(
  'files that change during the first run make no volume, and an empty machine waits',
  async () => {
    const [first, second] = await two()
    fs.mkdirSync(first.folder)
    for (let at = 0; at < 2000; at++) fs.writeFileSync(join(first.folder, `${at}`), 'x')
    const change = 'while :; do echo >> "$0"; done'
    const writer = new Running({ command: ['sh', '-c', change, join(first.folder, '0')] })
    assert.is((await first.start().ended()).code, 1)
    assert.match(first.run.stderr, 'No volume was created')
    await writer.kill()
    second.start()
    await second.says('has begun to store its files')
    first.start()
    assert.is(await second.sh('ls | wc -l'), '2000\n')
  },
)

mounted("a node's directory and another program's keys are not taken over", async () => {
  const [first] = await two()
  const data = `${first.node.options.data}`
  const run = async (folder: string) =>
    (await raft(`run notes --volume ${folder} --data ${data} -- true`.split(' '))).stderr
  assert.match(await run(data), "holds the node's data directory")
  await raft(`put volumes/notes/step mine --data ${data}`.split(' '))
  assert.match(await run(first.folder), 'but there is volumes/notes/step')
})

mounted('a slow reader of its output gets every line', async () => {
  const [{ node, folder }] = (await machinesOf(1, 1)) as [Machine]
  const run = [
    ...runtimeCommand('node'),
    'run',
    'lines',
    '--volume',
    folder,
    '--data',
    node.options.data,
  ]
  const counting = new Running({
    command: ['sh', '-c', `${run.join(' ')} -- seq 1 30000 | (read first; sleep 4; wc -l)`],
  })
  await counting.ended()
  assert.is(counting.stdout.trim(), '29999')
})

mounted('a missing command is refused', async () => {
  const [first] = await two()
  const line = `run notes --volume ${first.folder} --data ${first.node.options.data} -- no-such-program`
  assert.match((await raft(line.split(' '))).stderr, 'no-such-program must exist')
  const given = { command: ['no-such-program'], folder: first.folder } as never
  assert.not.ok(isMissing(given, { env: { PATH: `/bin:${first.folder}/venv/bin` } }))
})

test('a name or a number in the log cannot lead out of a copy', () => {
  const copy = LocalCopy.empty(new Contents(temporaryDirectory()), 0o700)
  const create = (id: number, name: string) => () =>
    copy.replay(
      {
        edit: { type: 'create', parent: 1, name, id, mode: 0o100600 },
        atUs: 0,
        bytes: Buffer.alloc(0),
      },
      { batch: 1, at: 0 },
    )
  for (const [at, name] of ['..', '../a', '', '\u012e\u012e'].entries())
    assert.throws(create(at + 2, name), /cannot have the name/)
  assert.throws(create('../a' as never, 'a'), /unused number/)
  create(9, '...')()
})

mounted('with five voters, a large change has three copies when it is answered', async () => {
  const [first] = (await machinesOf(1, 5)) as [Machine]
  first.start()
  await first.says('is the primary')
  await first.sh('head -c 300000 /dev/urandom > large')
  await asAdmin(first.node, async (admin) => {
    const { value } = await admin.files.list('vol-notes', { prefix: 'log/' }).next()
    const { copies } = (await askFiles(admin, 'where', { bucket: 'vol-notes', key: value.key }))
      .head
    assert.ok((copies[0]?.holders.length ?? 0) >= 3, JSON.stringify(copies))
  })
})

mounted('it waits for a node that is started at the same time', async () => {
  const [first] = await two()
  await first.node.kill()
  first.start(['--data', `${first.node.options.data}`, '--timeout', '60s'])
  await sleep(2000)
  first.node.restart()
  await first.says('is the primary')
})

mounted('the example keeps its lines, with the folder as a relative path', async () => {
  const [{ node, port }] = await two()
  const line = `run guestbook --volume ./book --port ${port}:3000 --data ${node.options.data} --`
  const program = [process.execPath, join(ROOT, 'examples/guestbook.js'), './book']
  const command = [...runtimeCommand('node'), ...line.split(' '), ...program]
  for (const [body, lines] of [
    ['one', 'one\n'],
    ['two', 'one\ntwo\n'],
  ] as const) {
    const running = new Running({ command, cwd: temporaryDirectory() })
    await eventually('the primary', () => running.stderr.includes('is the primary'))
    assert.is((await http(`http://127.0.0.1:${port}`, '/', { method: 'POST', body })).text, lines)
    await running.kill()
  }
})

test('a wrong command line says what is required', async () => {
  for (const [words, message] of [
    ['Notes --volume d -- x', 'lowercase letters'],
    ['notes --volume d', 'needs a command'],
    ['notes -- x', 'needs --volume'],
    ['notes --volume d --local a.log b.log -- x', 'b.log stands before it'],
    ['notes --volume d --port 80:81 --port 80:82 -- x', 'gives it several'],
    ['notes --volume d --port 80 -- x', '[HOST:]LISTEN:TARGET'],
    ['notes --volume d --fsync never -- x', 'takes cluster or local'],
    ['notes --volume d --stop-timeout 30 -- x', 'which means 30 ms'],
    ['notes --volume d --port 80:80 -- x', 'the program needs that port'],
  ] as const) {
    const { code, stderr } = await raft(['run', ...words.split(' ')])
    assert.is(code, 2, stderr)
    assert.match(stderr, message)
  }
})

test.run()
