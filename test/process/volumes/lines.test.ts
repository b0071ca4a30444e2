// timeout: 300 s
// long
/** A line of `run` that would lose data is refused, and a caller reaches only its own program. */
import fs from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../../support/free-port.ts'
import {
  cleanUp,
  eventually,
  http,
  Running,
  runtimeCommand,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { asAdmin } from '../../support/process/s3-cluster.ts'
import { behindPrimary, hasFindings, Machine, machinesOf, mayMount, ok, started } from './lab.ts'

const mounted = mayMount() ? test : test.skip
const asRoot = process.getuid?.() === 0 ? mounted : test.skip
test.after.each(cleanUp)

async function refusal(
  machine: Machine,
  flags: string[] = [],
  prefix: string[] = [],
): Promise<string> {
  const { code } = await machine
    .start(['--data', `${machine.node.options.data}`, ...flags], prefix)
    .ended()
  assert.is.not(code, 0)
  return machine.run.stderr
}

/** A program that waits for the file `go`, and then answers with its name. */
function runNamed(
  { node }: Machine,
  name: string,
  port: number,
  target: number,
  go: string,
): Running {
  const program = `
    const timer = setInterval(() => {
      if (!fs.existsSync('${go}')) return
      clearInterval(timer)
      http.createServer((_, response) => response.end('${name}')).listen({ port: ${target}, host: '127.0.0.1', reusePort: true })
    }, 20)`
  const line = `run ${name} --volume ${temporaryDirectory()} --port ${port}:${target} --data ${node.options.data}`
  return new Running({
    command: [...runtimeCommand('node'), ...line.split(' '), '--', process.execPath, '-e', program],
  })
}

mounted(
  'a line with other patterns, ports or syncs is refused, and its hint changes them',
  async () => {
    const [first, second] = (await machinesOf(2, 1)) as [Machine, Machine]
    await first.join(['--local', 'a/', '--local', 'b/'])
    await first.sh('echo kept > value')
    const same = ['--local', 'b/', '--local', 'a/']
    assert.match(
      await refusal(second),
      `has --local a/ --local b/ --port ${first.port}, but this line has --port`,
    )
    assert.match(await refusal(second, [...same, '--fsync', 'local']), 'this line has')
    assert.match(
      await refusal(new Machine(first.node, [await freePort(), second.target]), same),
      'this line has',
    )
    await second.join(same)
    await second.run.stop()
    const [, hint] =
      /(volumes set notes --local state\/ --port \d+)/.exec(
        await refusal(second, ['--local', 'state/']),
      ) ?? []
    await ok(first, `${hint} --yes`)
    assert.is.not((await first.run.ended()).code, 0)
    await second.join(['--local', 'state/'])
    assert.is(await second.sh('cat value'), 'kept\n')
  },
)

mounted(
  'a volume of 0.7.0 takes the flags of its next primary, unless they would drop a file',
  async () => {
    const [first, second] = await started(2)
    await first.sh('mkdir state; echo kept > state/value')
    await second.run.stop()
    await first.run.stop()
    const key = 'volumes/notes/base'
    const { settings: _, ...old } = JSON.parse(
      `${await asAdmin(first.node, (admin) => admin.get(key))}`,
    )
    await behindPrimary(first, [['put', key, JSON.stringify(old)]])
    assert.match(
      await refusal(second, ['--local', 'state/']),
      'replicates state/value, but --local',
    )
    await first.join(['--local', 'cache/'])
    assert.match(await refusal(second), 'has --local cache/')
  },
)

mounted(
  'the first run refuses links to data outside, and names all that it leaves out',
  async () => {
    const [first] = (await machinesOf(1)) as [Machine]
    const disk = temporaryDirectory()
    fs.mkdirSync(join(first.folder, 'cache'), { recursive: true })
    fs.writeFileSync(join(first.folder, 'cache/page'), '')
    const links = {
      uploads: disk,
      absent: '../unmounted',
      shell: '/bin/sh',
      own: join(first.folder, 'cache'),
    }
    for (const [name, target] of Object.entries(links))
      fs.symlinkSync(target, join(first.folder, name))
    createServer().listen(join(first.folder, 'socket')).unref()
    assert.match(
      await refusal(first),
      /behind absent -> \.\.\/unmounted, uploads -> \S+\. No volume.*--keep-links/s,
    )
    await first.join(['--keep-links', '--local', 'cache/'])
    assert.match(
      first.run.stderr,
      /sockets are left out: socket\n.*not replicated: cache\/page\n.*absent.*shell.*uploads/,
    )
    assert.not.match(first.run.stderr, 'own ->')
  },
)

asRoot('the first run refuses a disk that is mounted in the folder', async () => {
  const [first] = (await machinesOf(1)) as [Machine]
  const point = join(first.folder, 'my disk')
  fs.mkdirSync(point, { recursive: true })
  const prefix = ['unshare', '--mount', 'sh', '-c', 'mount -t tmpfs none "$0" && exec "$@"', point]
  assert.match(await refusal(first, [], prefix), `another is mounted at ${point}`)
})

mounted('a file that appears in the folder later is a finding, and stops nothing', async () => {
  const [first, second] = await started(2)
  await first.sh('echo kept > value')
  const stray = join(second.folder, '.DS_Store')
  fs.writeFileSync(stray, '')
  await hasFindings(first, 'volume-stray-files')
  await second.run.stop()
  await second.join()
  await first.run.stop()
  assert.is(await second.sh('ls -A'), 'value\n')
  fs.rmSync(stray)
  await hasFindings(first, 'volume-no-replica')
})

mounted('two volumes with one target port do not get each other’s callers', async () => {
  const [machine] = (await machinesOf(1)) as [Machine]
  const go = join(temporaryDirectory(), 'go')
  const ports = { wiki: await freePort(), shop: await freePort() }
  const shop = runNamed(machine, 'shop', ports.shop, machine.target, go)
  const wiki = runNamed(machine, 'wiki', ports.wiki, machine.target, go)
  const name = await eventually(
    () => shop.tail() + wiki.tail(),
    () =>
      (['shop', 'wiki'] as const).find((_, at) =>
        [wiki, shop][at]?.stderr.includes('another volume has it'),
      ),
    40_000,
  )
  fs.writeFileSync(go, '')
  assert.is((await http(`http://127.0.0.1:${ports[name]}`, '/')).text, name)
})

mounted("a process that takes the program's port while it starts gets no caller", async () => {
  const [machine] = (await machinesOf(1)) as [Machine]
  const go = join(temporaryDirectory(), 'go')
  const wiki = runNamed(machine, 'wiki', machine.port, machine.target, go)
  await eventually('the program', () => wiki.stderr.includes('starts the program'))
  await eventually('its start', () =>
    fs.readFileSync('/proc/net/unix', 'utf8').includes(`target-${machine.target}`),
  )
  let calls = 0
  const other = createServer((socket) => socket.end(`HTTP/1.0 200 OK\r\n\r\n${++calls}`)).listen(
    machine.target,
    '127.0.0.1',
  )
  const answer = fetch(`http://127.0.0.1:${machine.port}`)
  await eventually(
    () => wiki.tail(),
    () => wiki.stderr.includes('no child of the program listens') || calls > 0,
  )
  other.close()
  fs.writeFileSync(go, '')
  assert.is(await (await answer).text(), 'wiki')
  assert.is(calls, 0)
})

mounted('a program gets its time to stop, and a kill is reported', async () => {
  const [first] = await started(1)
  const slowToSave = async (seconds: number) => {
    await first.sh(
      `rm -f ready; sh -c 'trap "sleep ${seconds}; echo ${seconds} > saved; exit" TERM; touch ready; while :; do sleep 0.1; done' >/dev/null 2>&1 &`,
    )
    await eventually('the child', async () => (await first.sh('ls ready')) === 'ready\n')
  }
  await slowToSave(13)
  assert.is((await first.run.stop(40_000)).code, 0, first.run.tail())
  await first.join(['--stop-timeout', '1s'])
  await slowToSave(30)
  assert.is.not((await first.run.stop()).code, 0)
  assert.match(first.run.stderr, /has not stopped within 1 s, and is killed.*--stop-timeout/s)
  await first.join()
  assert.is(await first.sh('cat saved'), '13\n')
  await first.ask('/fail-at-stop')
  assert.is.not((await first.run.stop()).code, 0)
  assert.match(first.run.stderr, 'exit code 3 while it stopped')
})

test.run()
