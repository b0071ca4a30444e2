/**
 * `npx tsx bench/request-cost.ts [WORD]` after `npm run build` sends a node's S3 and function ports
 * costly requests, at a tenth of their size and whole. It prints the CPU time of each size, and the
 * longest wait of another caller. It exits with 1 if a cost grows much faster than its input,
 * or if a process ends.
 */
import { childrenOf } from '../test/process/functions/function-node.ts'
import {
  type AppNode,
  projectOf,
  startApps,
} from '../test/process/functions/workerd/app-cluster.ts'
import { costlyRequests, MANY_CORS_HEADERS } from '../test/process/objects/costly-requests.ts'
import { cleanUp } from '../test/support/process/harness.ts'
import {
  addUser,
  asAdmin,
  endpointOf,
  type RawRequest,
  raw,
} from '../test/support/process/s3-cluster.ts'
import { cpuMs } from './machine.ts'

const GROWTH_MAX = 25
/** Times below this are mostly the fixed cost of a request, and the clock's grain. */
const FLOOR_MS = 20
const PIECES = [...'/.:,;-"\\*9a=[', ' ', ', ', '%41', '%', 'a=b&', '../', 'W/', '\xe9']
const S3_HEADERS = `range if-match if-none-match if-modified-since if-range origin content-encoding content-type content-md5 x-amz-copy-source x-amz-tagging x-amz-trailer x-amz-meta-a x-amz-acl x-amz-decoded-content-length`
const UNSIGNED_HEADERS = `authorization date Host origin content-type x-forwarded-proto`
const FUNCTION_HEADERS = `Host connection upgrade cookie accept-encoding if-none-match range x-forwarded-for x-forwarded-proto`

process.env.RAFT_P2P_DHT = 'private'

/** Returns a request for each piece, which is repeated in the path, the query or a header. */
function filled(place: string, method: string, path: string, bytes: number): RawRequest[] {
  return PIECES.map((piece) => {
    const text = `x${piece.repeat(bytes / piece.length)}x`
    return '/?'.includes(place)
      ? { method, path: path + place + text.replaceAll(' ', '+') }
      : { method, path, headers: { [place]: text } }
  })
}

try {
  const [app] = (await startApps([
    { args: ['--s3', '127.0.0.1:0', '--s3-domain', 's3.test', '--functions-idle', '0'] },
  ])) as [AppNode]
  const endpoint = await endpointOf(app.node)
  const keys = await asAdmin(app.node, (admin) =>
    addUser(admin, 'tester', { write: [{ bucket: '*' }] }),
  )
  for (const request of [
    { method: 'PUT', path: '/bucket' },
    { method: 'PUT', path: '/bucket/a' },
    MANY_CORS_HEADERS,
  ])
    await raw(endpoint, keys, request)
  const assets = {
    directory: 'site',
    not_found_handling: '404-page',
    run_worker_first: ['/*/*/*/api/*'],
  }
  const files = {
    'site/404.html': '',
    'site/_redirects': '/*/:a-:b-:c/z/:d /',
    'site/_headers': '/*/:a.:b/z/:c\n  x: y',
  }
  const engines = ['built-in', 'workerd']
  for (const engine of engines)
    await app.raft(
      'deploy',
      projectOf(engine, 'export default { fetch: () => new Response() }', { assets }, files),
      '--engine',
      engine,
      '--public',
    )

  const treeOf = (pid: number): number[] => [pid, ...childrenOf(pid).flatMap(treeOf)]
  const usedMs = (): number => treeOf(app.node.pid).reduce((sum, pid) => sum + cpuMs(pid), 0)
  const measure = async (
    name: string,
    url: string,
    isSigned: boolean,
    requestsAt: (scale: number) => RawRequest[],
  ): Promise<void> => {
    if (!name.includes(process.argv[2] ?? '')) return
    const costs: number[] = []
    const pids = new Set<number>()
    let waitMs = 0
    for (const scale of [0.1, 1]) {
      const requests = requestsAt(scale)
      const fromMs = usedMs()
      for (const request of requests) {
        for (const pid of treeOf(app.node.pid)) pids.add(pid)
        const sent = raw(url, isSigned ? keys : null, request).then(
          () => true,
          () => true,
        )
        while (!(await Promise.race([sent, new Promise((resolve) => setTimeout(resolve, 20))]))) {
          const startMs = performance.now()
          await raw(url, null, { path: '/minio/health/live' })
          waitMs = Math.max(waitMs, performance.now() - startMs)
        }
      }
      costs.push(usedMs() - fromMs)
    }
    const alive = treeOf(app.node.pid)
    if ([...pids].some((pid) => !alive.includes(pid)))
      throw new Error(`${name}: a process has ended\n${app.log.slice(-500)}`)
    const [small = 0, large = 0] = costs
    const isSteep = large > GROWTH_MAX * Math.max(FLOOR_MS, small)
    console.log(
      `${name}: ${small.toFixed(0)} and ${large.toFixed(0)} ms; another caller waits ${waitMs.toFixed(0)} ms${isSteep ? '; TOO STEEP' : ''}`,
    )
    if (isSteep) process.exitCode = 1
  }

  const small = costlyRequests(0.1)
  for (const [name, [, request]] of Object.entries(costlyRequests(1)))
    await measure(name, endpoint, !request.isAnonymous, (scale) => [
      scale === 1 ? request : (small[name]?.[1] as RawRequest),
    ])
  for (const [isSigned, places] of [
    [true, S3_HEADERS],
    [false, `/ ? ${UNSIGNED_HEADERS}`],
  ] as const) {
    for (const place of places.split(' '))
      await measure(`S3, ${place}`, endpoint, isSigned, (scale) =>
        ['GET', 'PUT'].flatMap((method) => filled(place, method, '/bucket/a', 30_000 * scale)),
      )
  }
  for (const engine of engines) {
    for (const place of `/ ? ${FUNCTION_HEADERS}`.split(' '))
      await measure(`${engine}, ${place}`, app.url, false, (scale) =>
        ['', '/a/api/'].flatMap((path) =>
          filled(place, 'GET', `/fn/${engine}${path}`, 15_000 * scale),
        ),
      )
  }
} finally {
  await cleanUp()
}
