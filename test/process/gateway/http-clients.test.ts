// timeout: 240 s
// long
/**
 * HTTP clients that this project did not write, against real nodes: curl, Python, Java's
 * HttpClient, and EventSource in Chromium.
 */
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { closeBrowser, hasBrowser, openPage } from '../../support/browser.ts'
import {
  agreed,
  cleanUp,
  eventually,
  get,
  http,
  NodeProcess,
  putUntilAcknowledged,
  QUICK_ELECTIONS,
  ROOT,
  Running,
  raft,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const PROGRAMS = join(ROOT, 'test/fixtures/http-clients')

/** Each runtime has an HTTP parser of its own. */
let nodes: NodeProcess[] = []
let urls: string[] = []

const clients = suite('real HTTP clients')

clients.before(async () => {
  nodes = (['node', 'bun', 'deno'] as const).map(
    (runtime) => new NodeProcess({ runtime, data: temporaryDirectory(), args: QUICK_ELECTIONS }),
  )
  urls = await Promise.all(nodes.map((node) => node.ready()))
  await agreed(nodes)
})

clients.after(async () => {
  await closeBrowser()
  await cleanUp()
})

function withProgram(program: string, name: string, test: () => Promise<void>): void {
  if (spawnSync(program, ['--version']).status === 0) return clients(name, test)
  console.log(`SKIP ${program} is not installed here`)
  clients.skip(name)
}

async function outputOf(...command: string[]): Promise<string[]> {
  const running = new Running({ command })
  assert.is((await running.exited).code, 0, `${command.join(' ')}\n${running.stderr}`)
  return running.stdout.trim().split(/ *\n/)
}

withProgram('curl', 'curl, on each runtime', async () => {
  const file = join(temporaryDirectory(), 'value.gz')
  writeFileSync(file, gzipSync('x'.repeat(100_000)))
  for (const url of urls) {
    const key = `${url}/v1/kv/curl`
    const curl = async (...args: string[]) =>
      (await outputOf('curl', '-q', '-s', '--noproxy', '*', '-w', '\n%{http_code}', ...args)).at(-1)
    assert.is(await curl('--http2', '-T', file, '-H', 'Content-Encoding: gzip', key), '200')
    assert.is(await curl('--continue-at', '10', '-T', file, key), '400', 'it sends Content-Range')
    assert.is(await curl('--http2', '--head', key), '200')
    assert.is(await curl('--request-target', key, url), '200')
    assert.is(await curl(`${key}${'l'.repeat(35_000)}`), '431')
    assert.is(await get(url, 'curl'), 'x'.repeat(100_000))
    assert.is(await curl('-X', 'DELETE', '-H', 'If-None-Match: "999"', key), '200')
  }
})

withProgram('curl', 'one connection carries every byte value, on each runtime', async () => {
  const folder = temporaryDirectory()
  const sent = join(folder, 'sent')
  const got = join(folder, 'got')
  writeFileSync(
    sent,
    Uint8Array.from({ length: 256 }, (_, at) => at),
  )
  const common = ['-s', '--noproxy', '*', '-w', '%{http_code} %{num_connects}\n', '-o']
  for (const url of urls) {
    const [put, read] = [['-X', 'PUT', '--data-binary', `@${sent}`], []].map((args) => [
      ...args,
      `${url}/v1/kv/bytes`,
    ])
    const calls = [put, read, [`${url}/v1/status`], put, read]
    const args = calls.flatMap((call = [], at) => ['--next', ...common, `${got}${at}`, ...call])
    const lines = await outputOf('curl', '-q', ...args.slice(1))
    assert.equal(lines, ['200 1', '200 0', '200 0', '200 0', '200 0'], url)
    for (const at of [1, 4]) assert.equal(readFileSync(`${got}${at}`), readFileSync(sent))
  }
})

withProgram('python3', "Python's urllib", async () => {
  const lines = await outputOf('python3', join(PROGRAMS, 'keys.py'), urls[0] ?? '')
  assert.equal(lines, ['200', '200', '200', '400', '200 [1][2]'])
})

withProgram('javac', "Java's HttpClient", async () => {
  const lines = await outputOf('java', join(PROGRAMS, 'keys.java'), urls[0] ?? '', 'java')
  assert.equal(lines, ['200', '200', '200', 'one two', 'true'])
})

/** What the page has seen of its EventSource. */
interface Seen {
  readonly values: readonly string[]
  readonly errors: readonly string[]
  readonly isClosed: boolean
}

async function eventSource(): Promise<void> {
  const [url = '', other = ''] = urls
  const operator = ['--topic', TOPIC, '--connect', url]
  const token = (await raft(['token', '--role', 'read', ...operator])).stdout.trim()
  const site = createServer((_, response) => response.end('a page of another origin')).unref()
  await once(site.listen(0, '127.0.0.1'), 'listening')
  const { page } = await openPage(`http://localhost:${(site.address() as AddressInfo).port}`)
  const askTicket = (bearer: string) =>
    page.evaluate<{ ticket: string; code: string }>(`fetch('${other}/v1/watch/ticket', {
      method: 'POST', headers: { authorization: 'Bearer ${bearer}' }, body: '{"validMs": 5000}',
    }).then((answer) => answer.json())`)
  assert.is((await askTicket('wrong')).code, 'unauthorised')
  const watch = `/v1/watch?key=page&from=1&ticket=${(await askTicket(token)).ticket}`
  await page.evaluate(`
    window.seen = { values: [], errors: [] }
    window.source = new EventSource('${url}${watch}')
    source.onmessage = ({ data }) => seen.values.push(JSON.parse(data).value)
    source.onerror = ({ data }) => data && seen.errors.push(JSON.parse(data).code)`)
  const sees = (what: string, check: (seen: Seen) => boolean) =>
    eventually(what, async () => {
      const seen = await page.evaluate<Seen>('({ ...seen, isClosed: source.readyState === 2 })')
      return (check(seen) || seen.isClosed) && seen
    })
  await putUntilAcknowledged(other, 'page', 'before')
  await sees('the first value', ({ values }) => values.length > 0)
  await eventually(
    'the ticket expires',
    async () => (await http(url, watch, { method: 'HEAD' })).status === 401,
  )

  for (const node of nodes.slice(1)) node.running.child.kill('SIGSTOP')
  const cutOff = await sees('refused reconnects', ({ errors }) => errors.length >= 3)
  for (const node of nodes.slice(1)) node.running.child.kill('SIGCONT')
  assert.equal([cutOff.isClosed, cutOff.errors.at(-1)], [false, 'no-leader'])
  await putUntilAcknowledged(other, 'page', 'after')
  const resumed = await sees('the second value', ({ values }) => values.includes('after'))
  assert.equal([...new Set(resumed.values)], ['before', 'after'])
  assert.is(resumed.values.lastIndexOf('before'), cutOff.values.length - 1, 'nothing comes twice')

  await agreed(nodes)
  await eventually('the rotation', async () => {
    return (await raft(['token', 'rotate', '--revoke', ...operator])).code === 0
  })
  const revoked = await sees('the end', () => false)
  assert.is(revoked.errors.at(-1), 'unauthorised')
}

if (hasBrowser) {
  clients('an EventSource outlives its ticket and an election, but not its token', eventSource)
} else {
  console.log('SKIP no browser is installed here')
  clients.skip('an EventSource')
}

clients.run()
