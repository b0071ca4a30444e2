/**
 * What the benchmark computes, and that its load generator for etcd speaks HTTP/2. No time is
 * asserted.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type ServerHttp2Stream } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { describeCase, readCase, SETS } from '../../../bench/cases.ts'
import { EtcdConnection } from '../../../bench/etcd-client.ts'
import {
  type Figures,
  figuresOf,
  median,
  medianFigures,
  percentile,
  type Sample,
} from '../../../bench/figures.ts'
import { summarise } from '../../../bench/profile.ts'
import { publish, warningAbout } from '../../../bench/publish.ts'
import type { Run } from '../../../bench/report.ts'

const arithmetic = suite('arithmetic')

arithmetic('a percentile is a value that was measured', () => {
  const hundred = Array.from({ length: 100 }, (_, at) => at + 1)
  assert.equal(
    [0, 0.5, 0.99, 1].map((share) => percentile(hundred, share)),
    [1, 50, 99, 100],
  )
  assert.equal(percentile([7], 0.99), 7)
  assert.equal(percentile([], 0.5), 0)
})

arithmetic('the median needs no order and keeps its input', () => {
  const values = [30, 1, 2]
  assert.is(median(values), 2)
  assert.equal(values, [30, 1, 2])
  assert.is(median([4, 1, 3, 2]), 2.5)
})

const load = { perSecond: 1000, p50Ms: 1, p99Ms: 2, failures: 0 }
const zero: Sample = {
  atMs: 5000,
  serverCpuMs: 100,
  clientCpuMs: 10,
  machineCpuMs: 1000,
  stolenMs: 0,
  flushes: 7,
  writtenBytes: 0,
  rssMb: 50,
}

arithmetic('the cost of an operation is what changed between the samples', () => {
  const to: Sample = {
    atMs: 7000,
    serverCpuMs: 300,
    clientCpuMs: 50,
    machineCpuMs: 1640,
    stolenMs: 0,
    flushes: 207,
    writtenBytes: 1_000_000,
    rssMb: 60,
  }
  // 2,000 operations in two seconds. The two processors had 4,000 ms; 640 were used, 240 of them by
  // servers and load.
  const figures = figuresOf(load, { from: zero, to, processors: 2 })
  assert.equal(figures, {
    ...load,
    serverCpuUs: 100,
    clientCpuUs: 20,
    flushesPerOperation: 0.1,
    bytesPerOperation: 500,
    rssMb: 60,
    othersShare: 0.1,
  })
})

const figures = (perSecond: number, p50Ms: number): Figures => ({
  ...figuresOf({ ...load, perSecond, p50Ms }, { from: zero, to: zero, processors: 1 }),
  othersShare: 0,
})

arithmetic('each figure has its own median', () => {
  const { perSecond, p50Ms } = medianFigures([figures(10, 3), figures(30, 1), figures(20, 2)])
  assert.equal({ perSecond, p50Ms }, { perSecond: 20, p50Ms: 2 })
})

const results = [
  { case: 'put:1000/100', contender: 'raft-p2p', figures: figures(50_123, 1) },
  { case: 'put:1000/100', contender: 'etcd', figures: figures(10_000, 1.26) },
  { case: 'stale:1/1', contender: 'raft-p2p', figures: figures(7, 1) },
] as const

arithmetic('a case is read as it is written', () => {
  const sizes = { clients: 64, connections: 8, valueBytes: 256, keys: 100_000 }
  assert.equal(readCase('put:64/8'), { operation: 'put', ...sizes })
  const mix = 'mix:64/8@1024#1'
  assert.equal(readCase(mix), { ...sizes, operation: 'mix', valueBytes: 1024, keys: 1 })
  assert.is(describeCase(mix), '90% gets, 10% puts, 64 clients, 1,024 B, 1 key')
  for (const name of Object.values(SETS).flat()) readCase(name)
  assert.throws(() => readCase('write:1/1'), /not a case/)
})

arithmetic('a profile counts the time of each function by itself, and no idle time', () => {
  const frame = (id: number, functionName: string, url: string, children: number[] = []) => ({
    id,
    callFrame: { functionName, url, lineNumber: 4 },
    children,
  })
  const put = 'file:///here/dist/node/kv.js'
  const nodes = [
    frame(1, '(idle)', ''),
    frame(2, 'put', put, [3]),
    frame(3, 'set', 'file:///here/node_modules/tree/index.js', [4]),
    frame(4, 'writev', ''),
    frame(5, 'put', put),
  ]
  const profile = { nodes, samples: [1, 2, 3, 4, 5], timeDeltas: [999, 40, 30, 20, 10] }
  const { functions, files } = summarise(profile)
  assert.equal(functions, [
    ' 50.0 %  put node/kv.js:5',
    ' 30.0 %  set tree/index.js:5',
    ' 20.0 %  writev',
  ])
  assert.equal(files, ['100.0 %  node/kv.js'])
})

const publishing = suite('publishing')
const root = mkdtempSync(join(tmpdir(), 'rp2p-bench-'))
const PAGE = join(root, 'docs/reference/benchmarks.md')
const OLD_PAGE = 'before\n<!-- bench -->\nstale\n<!-- /bench -->\nafter\n'
const published = () => readFileSync(PAGE, 'utf8')
const hardware = { processor: 'Z80', processors: 2, memoryGb: 8, flushMs: 0.5 }
const run: Run = {
  machine: { ...hardware, kernel: 'Linux 6.1', node: 'v24.1.0' },
  versions: { etcd: '3.5.16', wrk: '4.1.0' },
  nodes: 3,
  rounds: 3,
  seconds: 2,
  notes: ['A leader resigned.'],
  results: [...results, { case: 'put:1000/100', contender: 'baseline', figures: figures(1e5, 1) }],
}

publishing.before.each(() => {
  mkdirSync(join(root, 'docs/reference'), { recursive: true })
  writeFileSync(PAGE, OLD_PAGE)
})
publishing.after(() => rmSync(root, { recursive: true }))

publishing('the page gets all cases, with the setup', () => {
  publish([run], root)
  const page = published()
  assert.match(page, /^before\n<!-- bench -->\n.*\n<!-- \/bench -->\nafter\n$/s)
  assert.not.match(page, /^stale$/m)
  assert.match(page, '(2 cores of Z80, 8 GB, fdatasync 0.5 ms), Linux 6.1, Node 24.1.0')
  assert.match(page, 'etcd 3.5.16')
  assert.match(page, '| put, 1,000 clients | 50,000/s | 10,000/s | 5.01 | 0.50 | 1 / 2 | 1.3 / 2 |')
  assert.match(page, '| stale get, 1 client | 7/s |  |  |  | 1 / 2 |  |')
  assert.match(page, 'A leader resigned.')
})

publishing('several runs give medians of their own ratios, and another Node a column', () => {
  const runOf = (own: number, other: number, node = 'v24.1.0'): Run => ({
    ...run,
    machine: { ...run.machine, node },
    results: [
      { case: 'http-get:64/64', contender: 'raft-p2p', figures: figures(own, 1) },
      { case: 'http-get:64/64', contender: 'bare', figures: figures(other, 1) },
    ],
  })
  publish([runOf(10, 100), runOf(1, 4, 'v20.0.0'), runOf(20, 25), runOf(30, 50)], root)
  const page = published()
  assert.match(page, 'medians of 3 runs')
  assert.match(page, '| ratio | ratio on Node 20.0.0 |')
  assert.match(page, '| HTTP get, 64 clients | 20/s | 50/s | 0.60 (0.10 to 0.80) | 0.25 | 1 / 2 |')
  assert.throws(() => publish([run, { ...run, nodes: 5 }], root), /the runs differ/)
  assert.throws(() => publish([{ ...run, versions: { etcd: '3.5.16' } }], root), /HTTP cases/)
})

publishing('nothing is published without etcd 3.5 or newer', () => {
  for (const version of ['3.5.0', '3.10.1', '4.0.0']) assert.is(warningAbout(version), null)
  assert.match(warningAbout('3.4.23') ?? '', 'etcd 3.4.23 is older than 3.5')
  for (const versions of [{ etcd: '3.4.23' }, { etcd: '2.9.0' }, { etcd: '?' }, {}]) {
    assert.throws(() => publish([run, { ...run, versions }], root), /etcd 3\.5 or newer/)
  }
  assert.is(published(), OLD_PAGE)
})

publishing('a page without markers is an error, and stays as it is', () => {
  writeFileSync(PAGE, 'no markers')
  assert.throws(() => publish([run], root), /benchmarks\.md lacks/)
  assert.is(published(), 'no markers')
})

const etcd = suite('the client for etcd')

etcd('sends requests that an HTTP/2 server reads, also larger than its window', async () => {
  const seen: string[] = []
  const server = createServer()
  server.on('stream', (stream: ServerHttp2Stream, headers) => {
    const parts: Buffer[] = []
    stream.on('data', (part: Buffer) => parts.push(part))
    stream.on('end', () => {
      const message = Buffer.concat(parts)
      const { ':path': path, 'content-type': type, te } = headers
      seen.push(`${path} ${type} ${te} ${message.readUInt32BE(1)} of ${message.length}`)
      if (message.includes('refused')) {
        stream.respond({ ':status': 200, 'grpc-status': '3' }, { endStream: true })
        return
      }
      stream.respond({ ':status': 200 }, { waitForTrailers: true })
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }))
      stream.end(Buffer.of(0, 0, 0, 0, 0))
    })
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const connection = await EtcdConnection.open((server.address() as AddressInfo).port)
  await Promise.all([connection.put('k', new Uint8Array(3)), connection.get('k', true)])
  // Key and value each have a byte for the field; the length of the value needs three.
  await connection.put('k', new Uint8Array(300_000))
  let refusal = ''
  await connection.get('refused', false).catch((error: Error) => {
    refusal = error.message
  })
  connection.close()
  server.close()
  const put = '/etcdserverpb.KV/Put application/grpc trailers'
  const range = '/etcdserverpb.KV/Range application/grpc trailers'
  assert.equal(seen, [
    `${put} 8 of 13`,
    `${range} 5 of 10`,
    `${put} 300007 of 300012`,
    `${range} 9 of 14`,
  ])
  assert.is(refusal, 'etcd refused the request')
})

etcd('encodes a transaction as etcd reads it, and hears all watches of a connection', async () => {
  const seen: string[] = []
  const server = createServer()
  server.on('stream', (stream: ServerHttp2Stream, headers) => {
    stream.respond({ ':status': 200 })
    stream.on('data', (part: Buffer) => {
      seen.push(`${headers[':path']} ${part.subarray(5).toString('hex')}`)
      stream.write(Buffer.of(0, 0, 0, 0, 0))
    })
    stream.on('end', () => stream.end())
    stream.on('error', () => {})
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const connection = await EtcdConnection.open((server.address() as AddressInfo).port)
  await connection.txn(['a', 'b'], Buffer.from('v'))
  let heard = 0
  let end = () => {}
  await new Promise<void>((resolve) => {
    for (const key of ['a', 'b']) end = connection.watch(key, () => ++heard === 2 && resolve())
  })
  end()
  connection.close()
  server.close()
  const exists = '0a0708011a01612000'
  const puts = '120812060a0161120176120812060a0162120176'
  assert.equal(seen, [
    `/etcdserverpb.KV/Txn ${exists}${puts}`,
    '/etcdserverpb.Watch/Watch 0a030a0161',
    '/etcdserverpb.Watch/Watch 0a030a0162',
  ])
})

arithmetic.run()
publishing.run()
etcd.run()
