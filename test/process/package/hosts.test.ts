// long
// packed
/**
 * The package on other systems and under process managers: BusyBox, an old glibc, musl, and the
 * workers of node:cluster.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { randomTopic } from '../../../protocol/secure/topic.ts'
import {
  CLI,
  cleanUp,
  eventually,
  LIBRARY,
  NodeProcess,
  OPEN_ACCESS,
  putUntilAcknowledged,
  Running,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { PACKAGE, succeed } from '../../support/process/installed.ts'
import { createLab, namespacesAllowed } from '../../support/process/netns.ts'

const SERVER = join(PACKAGE, 'dist/server/node.js')
const folder = temporaryDirectory()

const hosts = suite('hosts')
hosts.after(cleanUp)

function write(name: string, text: string): string {
  writeFileSync(join(folder, name), text)
  return join(folder, name)
}

function testIf(isPossible: boolean, reason: string): typeof hosts.skip {
  if (!isPossible) console.log(`SKIP ${reason}`)
  return isPossible ? hosts : hosts.skip
}

const hasBusyBox = spawnSync('busybox').error === undefined && existsSync('/proc/self/task')

testIf(hasBusyBox, 'BusyBox is not installed here')(
  "BusyBox's env starts a node, which is one process with a pool of 32 threads",
  async () => {
    // The kernel passes the rest of the first line as one argument.
    const [, argument = ''] = /^#!\/usr\/bin\/env (.*)/.exec(readFileSync(CLI, 'utf8')) ?? []
    const threads = async (UV_THREADPOOL_SIZE: string | undefined): Promise<number> => {
      const flags = ['--log', 'json', '--listen', '127.0.0.1:0', '--data', temporaryDirectory()]
      const command = [
        'busybox',
        'env',
        argument,
        CLI,
        'join',
        randomTopic(),
        '--expect',
        '1',
        ...flags,
      ]
      const running = new Running({ command, env: { ...OPEN_ACCESS, UV_THREADPOOL_SIZE } })
      // The pool starts with its first job, at the latest the first fsync.
      const { url } = await running.waitForEvent('node.listening')
      await putUntilAcknowledged(`${url}`.replace('ws', 'http'), 'key', 'value')
      const { length } = readdirSync(`/proc/${running.pid}/task`)
      assert.equal(await running.stop(), { code: 0, signal: null })
      return length
    }
    assert.is((await threads(undefined)) - (await threads('2')), 30)
  },
)

/** Each makes the loader of native code see what it sees on such a system. */
const SYSTEMS = {
  'glibc 2.31': {
    preload: `process.dlopen = () => { throw new Error("libc.so.6: version \`GLIBC_2.33' not found") }`,
    cause: /GLIBC_2\.33' not found/,
  },
  Alpine: {
    preload: `const fs = require('node:fs'), { existsSync } = fs
Object.defineProperty(process, 'platform', { value: 'linux' })
fs.existsSync = (path) => path === '/etc/alpine-release' || existsSync(path)`,
    // sodium-native 5.2 has a binary for musl, which fails on this system's C library.
    cause: /this system has musl|libc\.(so|musl)/,
  },
}

hosts('without native code, the error names cause and requirement, and a token works', async () => {
  const topic = randomTopic()
  const url = await new NodeProcess({ topic, args: ['--expect', '1'] }).ready()
  const program = write(
    'native.mjs',
    `const { createNode } = await import('${SERVER}')
const { connect } = await import('${LIBRARY}')
for (const attempt of [() => createNode({ topic: '${topic}' }), () => connect('${url}', { topic: '${topic}' })]) {
  await attempt().catch(({ code, message }) => console.log(code, message))
}`,
  )
  for (const [name, { preload, cause }] of Object.entries(SYSTEMS)) {
    const env = { NODE_OPTIONS: `--require ${write('system.cjs', preload)}` }
    assert.is((await raft(['put', 'system', name], { env })).code, 0)
    const elsewhere = { ...env, RAFT_P2P_DATA_ROOT: temporaryDirectory() }
    const texts = (await succeed(folder, [process.execPath, program], elsewhere)).split('\n')
    assert.equal(
      texts.map((text) => text.split(' ')[0]),
      ['native-code', 'native-code'],
    )
    for (const args of [['join', topic], ['get', 'system', '--topic', topic], ['doctor']]) {
      const { code, stdout, stderr } = await raft(args, { env: elsewhere })
      assert.is(code, 1, `${name}: ${args[0]}`)
      texts.push(`${stdout}${stderr}`.replace(/\s+/g, ' '))
    }
    for (const text of texts) {
      assert.match(text, cause)
      assert.match(text, 'glibc 2.33 or later')
    }
  }
})

/**
 * Three workers each start a node. The primary prints what they report: a URL once the cluster is
 * ready, or the code of an error.
 */
const WORKERS = `import cluster from 'node:cluster'
if (cluster.isPrimary) {
  for (let count = 0; count < 3; count++) cluster.fork().on('message', (text) => console.log(text))
  cluster.on('listening', (_, address) => console.log('shared', JSON.stringify(address)))
  process.on('SIGTERM', () => {
    for (const worker of Object.values(cluster.workers)) worker.process.kill('SIGKILL')
  })
} else {
  const { createNode } = await import('${SERVER}')
  try {
    const node = await createNode(JSON.parse(process.argv[2]))
    await node.ready()
    process.send(node.url)
  } catch ({ code }) {
    process.send(code)
  }
}`

async function workers(options: object, prefix: readonly string[] = []): Promise<string[]> {
  const given = JSON.stringify({ topic: randomTopic(), ...options })
  const running = new Running({
    command: [...prefix, process.execPath, write('workers.mjs', WORKERS), given],
    env: { RAFT_P2P_DATA_ROOT: temporaryDirectory() },
  })
  const lines = () => running.stdout.split('\n').slice(0, -1)
  try {
    await eventually(
      () => running.tail(),
      () => lines().length >= 3,
    )
  } finally {
    await running.stop()
  }
  assert.not.match(running.stdout, 'shared')
  return lines().sort()
}

hosts('workers of node:cluster form a cluster, each on its own port', async () => {
  const urls = await workers({ listen: '127.0.0.1:0' })
  assert.is(new Set(urls.filter((url) => url.startsWith('ws://'))).size, 3, `${urls}`)
})

hosts('only one worker gets a data directory', async () => {
  const results = await workers({ listen: '127.0.0.1:0', expect: 1, data: temporaryDirectory() })
  assert.match(results.join(' '), /^locked locked ws:/, `${results}`)
})

testIf(namespacesAllowed(), 'network namespaces: not permitted here')(
  'workers with the default port find each other by multicast alone',
  async () => {
    const lab = await createLab(1)
    try {
      const urls = await workers({ local: false, dht: 'off' }, lab.hosts[0]?.prefix)
      assert.is(new Set(urls.filter((url) => url.startsWith('ws://'))).size, 3, `${urls}`)
    } finally {
      await lab.close()
    }
  },
)

hosts.run()
