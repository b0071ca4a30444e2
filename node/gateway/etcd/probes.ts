/**
 * etcd's probes, which are open to every caller: `/version`, `/health`, `/livez`, `/readyz` and the
 * service grpc.health.v1.
 */
import type { Service } from '../../service.ts'
import { openReadiness, type Readiness } from '../access/open-readiness.ts'
import type { Exchange } from '../http/wire/exchange.ts'
import { alarmsOf } from './cluster.ts'
import type { Backend, Streaming, Unary } from './rpc.ts'
import type { Requests } from './schema.ts'
import { Status } from './status.ts'

const IGNORED_BODY_BYTES_MAX = 1024
const SERVING = 1
const SERVICE_UNKNOWN = 3

/**
 * The checks of a probe under etcd's names. Each has the reason for its failure, or null if it
 * passes.
 */
type Checks = Readonly<Record<string, string | null>>

export async function answerProbe(
  { service, version }: Backend,
  exchange: Exchange,
): Promise<void> {
  // Patroni sends a body with its GET, and an unread one would end the connection.
  if (exchange.hasBody) await exchange.body('the body', IGNORED_BODY_BYTES_MAX)
  const [, probe, only] = exchange.target.path.split('/')
  const query = new URLSearchParams(exchange.request.url?.split('?')[1])
  if (probe === 'version')
    return exchange.json({ etcdserver: version, etcdcluster: version.replace(/\d+$/, '0') })
  const readiness = openReadiness(service, exchange.request)
  if (probe === 'health') {
    const reason = whyUnhealthy(service, readiness, query)
    const body = `${JSON.stringify({ health: String(reason === ''), reason })}\n`
    const headers = { 'content-type': 'application/json' }
    return exchange.reply({ status: reason === '' ? 200 : 503, headers, body })
  }
  // `/livez` always passes: a restart would not help a node that is waiting for the cluster to
  // form, or loading its snapshot.
  const checks =
    probe === 'livez' ? { serializable_read: null } : readinessChecks(service, readiness)
  const [status, body] = reportChecks(checks, only, query)
  exchange.reply({ status, headers: { 'content-type': 'text/plain; charset=utf-8' }, body })
}

/** Returns the `reason` of `/health`, which is empty for a healthy node. */
function whyUnhealthy(
  service: Service,
  { ready, reason }: Readiness,
  query: URLSearchParams,
): string {
  const alarm = ownAlarms(service).find((name) => !query.getAll('exclude').includes(name))
  if (alarm !== undefined) return `ALARM ${alarm}`
  if (ready || query.get('serializable') === 'true') return ''
  return service.status().leaderId === null ? 'RAFT NO LEADER' : reason
}

/**
 * Returns the alarms that fail a probe. CORRUPT counts only on a node that is not ready: if n2
 * diverges, the healthy leader n1 raises it too.
 */
function ownAlarms(service: Service): string[] {
  const names = alarmsOf(service.status()).map(({ name }) => name)
  return names.filter((name) => name !== 'CORRUPT' || !service.readiness().ready)
}

function readinessChecks(service: Service, { ready, reason }: Readiness): Checks {
  const isCorrupt = ownAlarms(service).includes('CORRUPT')
  return {
    data_corruption: isCorrupt ? 'alarm activated: CORRUPT' : null,
    serializable_read: service.watched?.() === null ? reason : null,
    linearizable_read: ready ? null : reason,
  }
}

/** Returns the HTTP status and the text for all checks, or for `only` one. */
function reportChecks(
  checks: Checks,
  only: string | undefined,
  query: URLSearchParams,
): [number, string] {
  if (only !== undefined && !Object.hasOwn(checks, only)) return [404, '404 page not found\n']
  const chosen = Object.entries(checks).filter(
    ([name]) => name === (only ?? name) && !query.getAll('exclude').includes(name),
  )
  const lines = chosen
    .map(([name, reason]) =>
      reason === null ? `[+]${name} ok\n` : `[-]${name} failed: ${reason}\n`,
    )
    .join('')
  if (chosen.some(([, reason]) => reason !== null)) return [503, `${lines}\n`]
  return [200, query.has('verbose') ? `${lines}ok\n` : 'ok\n']
}

/** As in etcd, only the empty service name is known, and it is serving even without a quorum. */
export const check: Unary<Requests['HealthCheckRequest']> = (rpc, { service }) => {
  if (service !== '') throw new Status('notFound', 'unknown service')
  return rpc.encode({ status: SERVING })
}

export const watch: Streaming<Requests['HealthCheckRequest']> = async (rpc, requests) => {
  for await (const { service } of requests) {
    rpc.send({ status: service === '' ? SERVING : SERVICE_UNKNOWN })
    await rpc.over
  }
}
