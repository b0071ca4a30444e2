// timeout: 600 s
// long
/**
 * `bucket`, `files` and the grants of `user` on three real nodes. The tests run in order, and the
 * last ones kill nodes.
 */
import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { askFiles } from '../../../client/file-requests.ts'
import { loseCopy, readIfPresent } from '../../support/process/chunk-damage.ts'
import {
  agreed,
  cleanUp,
  eventually,
  NodeProcess,
  Running,
  runtimeCommand,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import {
  asAdmin,
  chunkFilesOf,
  raw,
  sdkClient,
  startS3Cluster,
} from '../../support/process/s3-cluster.ts'
import { story } from '../../support/story.ts'
import { onTerminal } from '../cli/terminal.ts'

const MIB = 1024 * 1024
const test = suite('commands for buckets and files')
const step = story(test)
const folder = temporaryDirectory()
/** It has seven chunks, and is much larger than what a transfer has in flight. */
const large = randomBytes(12 * MIB + 123)
let cluster: Awaited<ReturnType<typeof startS3Cluster>>
let urls: string[]
let token: string

type Line = string | readonly string[]
interface Options {
  readonly code?: number
  readonly input?: string | Buffer
  readonly env?: NodeJS.ProcessEnv
}

const md5Of = (bytes: Uint8Array | string) => createHash('md5').update(bytes).digest('hex')
const md5At = (name: string) => md5Of(readFileSync(join(folder, name)))
const sdk = () => sdkClient(cluster.endpoints[0], cluster.credentials, { maxAttempts: 5 })

function start(line: Line, env: NodeJS.ProcessEnv = {}): Running {
  const words = typeof line === 'string' ? line.split(' ') : line
  const running = new Running({
    command: [...runtimeCommand('node'), ...words],
    cwd: folder,
    env: { ...cluster.options.env, ...env },
    stdin: true,
  })
  running.child.stdin?.on('error', () => {})
  return running
}

async function run(line: Line, { code = 0, input = '', env }: Options = {}): Promise<Running> {
  const running = start(line, env)
  running.child.stdin?.end(input)
  assert.is((await running.ended(90_000)).code, code, `${line}\n${running.tail()}`)
  return running
}

async function json(line: string, options?: Options) {
  return JSON.parse((await run(`${line} --json`, options)).stdout)
}

async function fails(line: Line, code: number, message: RegExp, options?: Options): Promise<void> {
  assert.match((await run(line, { ...options, code })).stderr, message)
}

async function keysAt(path: string): Promise<string[]> {
  return (await json(`files ls --recursive ${path}`)).files.map(({ key }: { key: string }) => key)
}

/** The flags that keep a command at this address, which may be that of a relay. */
function through(url: string | undefined): string {
  return `--connect ${url} --token ${token}`
}

/**
 * Relays connections to the first node that runs, as a load balancer does. `change` may alter each
 * piece, or return null to drop it.
 */
async function relay(change: (piece: Buffer, isUp: boolean) => Buffer | null): Promise<string> {
  const server = createServer((near) => {
    const url = urls[cluster.nodes.findIndex((node) => !node.running.child.killed)] ?? ''
    const far = connect(Number(new URL(url).port), '127.0.0.1')
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const) {
      from.on('error', () => {}).on('close', () => to.destroy())
      from.on('data', (piece: Buffer) => {
        const changed = change(piece, from === near)
        if (changed !== null) to.write(changed)
      })
    }
  })
  await once(server.listen(0, '127.0.0.1').unref(), 'listening')
  return `ws://127.0.0.1:${(server.address() as AddressInfo).port}`
}

async function restart(...nodes: NodeProcess[]): Promise<void> {
  for (const node of nodes) node.restart()
  await agreed(cluster.nodes)
}

test.before(async () => {
  cluster = await startS3Cluster(3)
  await agreed(cluster.nodes)
  urls = await Promise.all(cluster.nodes.map((node) => node.url()))
  token = (await run('token --role write')).stdout.trim()
  writeFileSync(join(folder, 'large.bin'), large)
  writeFileSync(join(folder, 'note.txt'), 'a note')
  writeFileSync(join(folder, 'empty'), '')
})
test.after(cleanUp)

step('buckets are created, listed, opened, closed and removed', async () => {
  await run('bucket create films')
  await fails('bucket create films', 1, /exists already/)
  await fails('bucket create Films', 2, /must be 3 to 63 lower-case.*but is "Films"/)
  await run('bucket create open --public')
  await run('files put note.txt open')
  assert.match((await run('bucket list')).stdout, /films +0 +0 B +private.*\nopen +1 +6 B +public/)
  const read = () => raw(cluster.endpoints[1], null, { path: '/open/note.txt' })
  const { body, headers } = await read()
  assert.equal([`${body}`, headers['content-type']], ['a note', 'text/plain'])
  await run('bucket private open')
  assert.is((await read()).status, 403)
  await run('bucket public open')
  assert.is((await read()).status, 200)
  await fails('bucket remove open', 1, /files rm --recursive open/)
  await run('files rm open/note.txt')
  await run('bucket remove open')
  await fails('bucket remove open', 3, /does not exist/)
})

step('empty, small and large files make a round trip, also through pipes', async () => {
  for (const name of ['empty', 'note.txt', 'large.bin']) {
    const { key, etag } = await json(`files put ${name} films/trip/`)
    assert.equal([key, etag], [`trip/${name}`, md5At(name)])
    await run(`files get films/trip/${name} copy`)
    assert.is(md5At('copy'), etag)
  }
  const text = large.subarray(0, 2 * MIB).toString('base64')
  for (const input of [text, 'short']) {
    await run('files put - films/piped', { input })
    assert.is(md5Of((await run('files get films/piped -')).stdout), md5Of(input))
  }
  assert.is((await json('files where films/piped')).isInline, true)
  await eventually('three copies', async () => {
    const { chunks, fewestCopies } = await json('files where films/trip/large.bin')
    return chunks === 7 && fewestCopies === 3
  })
  assert.match((await run('files ls films')).stdout, /^\S+Z +5 B {2}piped\n +folder {2}trip\/\n$/)
})

step('an object from a multipart upload is fetched, although its ETag is no MD5', async () => {
  const object = { Bucket: 'films', Key: 'parts' }
  const { UploadId } = await sdk().createMultipartUpload(object)
  const Parts = []
  for (const Body of [large.subarray(0, 5 * MIB + 1), large.subarray(5 * MIB + 1, 6 * MIB)]) {
    const PartNumber: number = Parts.length + 1
    const { ETag } = await sdk().uploadPart({ ...object, UploadId, PartNumber, Body })
    Parts.push({ ETag, PartNumber })
  }
  await sdk().completeMultipartUpload({ ...object, UploadId, MultipartUpload: { Parts } })
  await run('files get films/parts')
  assert.is(md5At('parts'), md5Of(large.subarray(0, 6 * MIB)))
})

step('keys stay as given, and none makes get write outside the named folder', async () => {
  const keys = ['odd/../../up', 'odd/..', 'odd//007', 'odd/-', 'odd/é \n\u001b[31m%2F'].sort()
  for (const key of keys) await run(['files', 'put', '-', `films/${key}`], { input: key })
  assert.equal(await keysAt('films/odd/'), keys)
  assert.not.match((await run('files ls films/odd/')).stdout, '\u001b')
  const inner = join(folder, 'a/b/c')
  mkdirSync(inner, { recursive: true })
  await run('files get films/odd/../../up a/b/c')
  await run('files get films/odd/- a/b/c/')
  await fails('files get films/odd/.. a/b/c', 2, /does not end with a file name/)
  symlinkSync(join(folder, 'note.txt'), join(inner, '007'))
  await fails('files get films/odd//007 a/b/c', 2, /symbolic link/)
  rmSync(join(inner, '007'))
  assert.equal(readdirSync(join(folder, 'a'), { recursive: true }).sort(), [
    'b',
    'b/c',
    'b/c/-',
    'b/c/up',
  ])
  assert.equal([md5At('a/b/c/up'), md5At('note.txt')], ['odd/../../up', 'a note'].map(md5Of))
})

step('bad input gets an error that names it', async () => {
  await fails('files put absent films', 1, /there is no file absent/)
  await fails('files put - films/dir/', 2, /stdin has no file name/)
  await fails('files put note.txt s3://films/x', 2, /must be BUCKET\/KEY/)
  await fails('files put note.txt nowhere/x', 3, /bucket nowhere does not exist/)
  await fails(`files put note.txt films/${'k'.repeat(1025)}`, 1, /1 to 1024 bytes/)
  await fails('files get films/absent', 3, /no object with this key/)
  await fails('files get films/piped no/folder/', 1, /there is no folder/)
  await fails('files rm films/absent', 3, /no object with this key/)
})

step('rm removes a folder only with --recursive, and goes through all pages', async () => {
  const keys = [...Array.from({ length: 1001 }, (_, at) => `many/${at}`), 'many-more']
  const put = (Key: string) => client.putObject({ Bucket: 'films', Key, Body: 'x' })
  const client = sdk()
  for (let at = 0; at < keys.length; at += 50) await Promise.all(keys.slice(at, at + 50).map(put))
  await fails('files rm films/many/', 3, /--recursive/)
  await fails('files rm films', 2, /--recursive/)
  await fails('files rm --recursive films/many', 2, /does not end with \//)
  const words = ['files', 'rm', '--recursive', 'films/many/', '--connect', `${urls[0]}`]
  assert.is((await onTerminal(words, 'no')).exit?.code, 1)
  assert.equal(await keysAt('films/many'), keys.sort())
  assert.is((await json('files rm --recursive films/many/')).removed, 1001)
  assert.equal(await keysAt('films/many'), ['many-more'])
})

step("a user's token opens only the granted buckets and prefixes", async () => {
  const added = await run('user add camera --write films/ --write-bucket films/door/')
  const env = {
    RAFT_P2P_DATA_ROOT: temporaryDirectory(),
    RAFT_P2P_CONNECT: urls[2],
    RAFT_P2P_TOKEN: added.stdout.trim(),
  }
  await run('files put note.txt films/door/', { env })
  for (const line of ['put note.txt films', 'get films/piped -', 'ls films', 'rm films/piped'])
    await fails(`files ${line}`, 5, /needs a grant/, { env })
  for (const line of ['files check', 'files resume-collection', 'bucket access films/door/'])
    await fails(line, 5, /admin/, { env })
  const { stdout } = await run('user grant camera --read-bucket films --read-bucket logs-*')
  assert.equal(stdout.match(/\w+ bucket .*/g)?.sort(), [
    'read bucket films',
    'read bucket logs-*',
    'write bucket films/door/',
  ])
  assert.is((await run('files get films/piped -', { env })).stdout, 'short')
  await run('user revoke camera --read-bucket films')
  await fails('files get films/piped -', 5, /needs a grant/, { env })
  await fails('user grant camera --read-bucket=', 1, /a bucket's name/)
  await fails('user show camera --read-bucket films', 2, /is for user add/)
})

step('bucket access prints keys that work, for exactly the named access', async () => {
  const statuses = async (config: string, fields: readonly string[]) => {
    const [endpoint, accessKeyId = '', secretAccessKey = ''] = fields.map(
      (name) => new RegExp(`${name} ?= ?'?([^'\n]+)`).exec(config)?.[1],
    )
    assert.ok(cluster.endpoints.includes(endpoint ?? ''), config)
    const requests = [
      { path: '/films/piped' },
      { path: '/films/door/note.txt' },
      { path: '/films/door/new', method: 'PUT', body: 'x' },
    ]
    const answers = requests.map((one) => raw(endpoint, { accessKeyId, secretAccessKey }, one))
    return (await Promise.all(answers)).map(({ status }) => status)
  }
  const rclone = (await run('bucket access films')).stdout
  assert.match(rclone, /^\[s3_films\]\ntype = s3\n/)
  const aws = (await run('bucket access films --read-only --format aws')).stdout
  const env = (await run('bucket access films/door/ --format env')).stdout
  const fields = ['access_key_id', 'secret_access_key']
  assert.equal(await statuses(rclone, ['endpoint', ...fields]), [200, 200, 200])
  assert.equal(await statuses(aws, ['endpoint_url', ...fields]), [200, 200, 403])
  const variables = ['endpoint_url', ...fields].map((name) => name.toUpperCase())
  assert.equal(await statuses(env, variables), [403, 200, 200])
  const again = await json('bucket access films --endpoint https://s3.invalid/')
  assert.match(rclone, `secret_access_key = ${again.secretKey}\n`)
  assert.equal([again.endpoint, again.endpoints.length], ['https://s3.invalid', 3])
  const wider = await run('bucket access films --read-only --user camera')
  assert.match(wider.stderr, /other grants of camera: write bucket films\/door\//)
  await run('user revoke s3_films')
  await fails('bucket access films', 1, /s3_films is revoked/)
  await fails('bucket access flims', 3, /bucket does not exist/)
})

step('get refuses data whose MD5 is not the ETag', async () => {
  const url = await relay((piece) =>
    Buffer.from(piece.toString('latin1').replace('a note', 'a nose'), 'latin1'),
  )
  await fails(`files get films/trip/note.txt wrong ${through(url)}`, 1, /must have the MD5/)
  assert.equal(
    readdirSync(folder).filter((name) => /^wrong|^\./.test(name)),
    [],
  )
})

step('a transfer reports why it has ended, and is not tried again by the client', async () => {
  await asAdmin(cluster.nodes[0] as NodeProcess, async (admin) => {
    await askFiles(admin, 'open', { bucket: 'films', key: 'piped', start: 2 })
    assert.is(`${Buffer.from((await askFiles(admin, 'read', {})).body)}`, 'ort')
    // A repeated request would end only with this test's timeout.
    const options = { timeoutMs: Number.POSITIVE_INFINITY, body: Buffer.from('x') }
    const error = await askFiles(admin, 'write', {}, options).catch((failure) => failure)
    assert.match(error.message, 'the transfer has ended')
  })
})

step('an upload from stdin whose node dies fails, and leaves the old object', async () => {
  const [node, other] = cluster.nodes as [NodeProcess, NodeProcess]
  const before = new Set(chunkFilesOf(other))
  const upload = start(`files put - films/piped ${through(urls[0])}`)
  upload.child.stdin?.write(large)
  await eventually('a chunk', () => chunkFilesOf(other).some((path) => !before.has(path)))
  await node.kill()
  upload.child.stdin?.end()
  assert.is((await upload.ended()).code, 4, upload.tail())
  await restart(node)
  assert.is((await run('files get films/piped -')).stdout, 'short')
})

step('an upload of a file and a download go on when their node dies', async () => {
  const [node] = cluster.nodes as [NodeProcess]
  const text = large.subarray(0, 6 * MIB).toString('hex')
  writeFileSync(join(folder, 'text'), text)
  // The relay ties the kill to the middle of the upload, however fast that is.
  let sent = 0
  const url = await relay((piece, isUp) => {
    sent += isUp ? piece.length : 0
    if (sent < 6 * MIB || node.running.child.killed) return piece
    node.running.signal('SIGKILL')
    return null
  })
  await run(`files put text films ${through(url)}`)
  await node.running.ended()
  await restart(node)
  const download = start(`files get films/text - --connect ${urls.join()} --topic ${TOPIC}`)
  const output = download.child.stdout as NodeJS.ReadableStream
  await new Promise((paused) => output.once('data', () => paused(output.pause())))
  await node.kill()
  output.resume()
  assert.is((await download.ended(90_000)).code, 0, download.stderr)
  assert.is(md5Of(download.stdout), md5Of(text))
  await restart(node)
})

step('without its chunks, get leaves the old file and check names the object', async () => {
  assert.match((await run('files check')).stdout, /no chunk is missing/)
  await run('bucket create lost')
  await run('files put large.bin lost')
  await Promise.all(cluster.nodes.map((node) => node.kill()))
  // This removes every copy of the object's last chunk.
  for (const path of cluster.nodes.flatMap(chunkFilesOf))
    if (readIfPresent(path)?.length === 123) loseCopy(path)
  await restart(...cluster.nodes)
  mkdirSync(join(folder, 'kept'))
  writeFileSync(join(folder, 'kept/large.bin'), 'old')
  await run('files get lost/large.bin kept', { code: 4 })
  assert.equal(readdirSync(join(folder, 'kept')), ['large.bin'])
  assert.is(md5At('kept/large.bin'), md5Of('old'))
  await eventually(
    'no holder is left',
    async () => {
      const running = start('files check lost')
      return (
        (await running.ended()).code === 1 &&
        /\n1 +no member +lost\/large.bin\n/.test(running.stdout)
      )
    },
    120_000,
  )
  const { damaged } = await json('files check lost', { code: 1 })
  assert.equal(damaged, [{ bucket: 'lost', key: 'large.bin', holders: [], missingChunks: 1 }])
})

step(
  'after a restore, collection resumes only when confirmed; without --s3, access says so',
  async () => {
    assert.equal(await json('files resume-collection'), { wasHeld: false })
    await run('snapshot save backup.raft')
    await Promise.all(cluster.nodes.map((node) => node.kill()))
    const data = temporaryDirectory()
    await run(`snapshot restore backup.raft --yes --data ${data} --topic ${TOPIC}`)
    const node = new NodeProcess({ data, env: cluster.options.env, args: ['--no-lan'] })
    const flags = ['--connect', await node.ready(), '--topic', TOPIC]
    const isHeld = async () => (await node.status()).objects?.isCollectionHeld
    await run(['files', 'check', ...flags], { code: 1 })
    assert.is((await onTerminal(['files', 'resume-collection', ...flags], 'no')).exit?.code, 1)
    assert.is(await isHeld(), true)
    assert.is((await onTerminal(['files', 'resume-collection', ...flags], 'yes')).exit?.code, 0)
    assert.is(await isHeld(), false)
    await fails(['bucket', 'access', 'lost', ...flags], 1, /runs with --s3, but no reachable node/)
  },
)

test.run()
