/** Finds the handler of each HTTP request, and checks role and cluster before it runs (docs/reference/http.md). */
import type { IncomingMessage } from 'node:http'
import findMyWay from 'find-my-way'
import { KV_OPERATION_TYPES, KV_OPERATIONS } from '../../../protocol/protocol.ts'
import type { ClientRole } from '../../../protocol/secure/client-hello.ts'
import type { Service } from '../../service.ts'
import { type Access, permits } from '../access/access.ts'
import type { Priority } from '../connections.ts'
import { errorBody, errorBodyOf, Refusal, refuse, refuseOverloaded } from '../problem.ts'
import { ADMIN_VERBS, type AdminVerb, pathOfVerb, runVerb, showConfig } from './admin.ts'
import { sendBackup } from './backup.ts'
import { sendDashboard } from './dashboard.ts'
import type { Exchange } from './exchange.ts'
import { getKey, KEY_PATH, type KvParts, listKeys, writeKey } from './kv.ts'
import { openApiOf, type RouteRow } from './openapi.ts'
import { parseTarget } from './request-target.ts'
import { watchKeys } from './watch-stream.ts'
import {
  changeLease,
  deleteKeys,
  LEASE_VERB_NAMES,
  listLeases,
  runTransaction,
} from './wide-operations.ts'

type Method = 'GET' | 'HEAD' | 'PUT' | 'POST' | 'PATCH' | 'DELETE'
const METHODS: readonly Method[] = ['GET', 'HEAD', 'PUT', 'POST', 'PATCH', 'DELETE']

interface Route {
  /** Null: open to every caller, because the answer reveals nothing. */
  readonly role: ClientRole | null
  /** About keys, leases or watches: the work of a program, not of an operator. */
  readonly isData?: boolean
  run(exchange: Exchange): Promise<void> | void
}

export type Dispatch = (exchange: Exchange) => Promise<void>

export interface RouteParts extends KvParts {
  readonly access: Access
  /** The state machine knows keys; without it there are no endpoints for them. */
  readonly keyValue: boolean
  /** The caller may do what it asks for. False: there are too many clients. */
  readonly admit: (request: IncomingMessage, priority: Priority) => boolean
  readonly failed: (error: unknown) => void
}

/** Pages that show such a document may be anywhere. */
const DOCUMENT_HEADERS = {
  'content-type': 'application/json',
  'access-control-allow-origin': '*',
}

/** Answered on a full node too, at once and without a place: that is when its metrics are needed. */
const METRICS_PATH = '/metrics'
const METRICS_HEADERS = { 'content-type': 'text/plain; version=0.0.4; charset=utf-8' }

/** The returned function answers every exchange and never rejects. */
export function createDispatch(parts: RouteParts): Dispatch {
  const router = findMyWay<findMyWay.HTTPVersion.V1>()
  const rows: RouteRow[] = []
  const add = (methods: readonly Method[], path: string, route: Route): void => {
    for (const method of methods) {
      router.on(method, path, () => {}, route)
      rows.push({ method, path: path === KEY_PATH ? `${path}{key}` : path, role: route.role })
    }
  }
  const show = (path: string, role: Route['role'], run: Route['run']): void =>
    add(['GET', 'HEAD'], path, { role, run })
  const { service } = parts
  show('/', null, sendDashboard)
  show('/healthz', null, (exchange) => answerText(exchange, 'ok'))
  show('/readyz', null, (exchange) => answerReady(service, exchange))
  let document: string | null = null
  show('/v1/openapi.json', null, (exchange) => {
    document ??= `${JSON.stringify(openApiOf(rows, parts.limits))}\n`
    exchange.reply({ status: 200, headers: DOCUMENT_HEADERS, body: document })
  })
  show(METRICS_PATH, 'read', (exchange) => {
    exchange.reply({ status: 200, headers: METRICS_HEADERS, body: service.metrics() })
  })
  show('/v1/status', 'read', (exchange) => {
    exchange.json(service.status(), { headers: { 'raft-role': exchange.caller?.role } })
  })
  show('/v1/members', 'read', (exchange) => exchange.json(service.status().members))
  show('/v1/leader', 'read', (exchange) => {
    const { leaderId, leaderUrl, term } = service.status()
    exchange.json({ leaderId, leaderUrl, term })
  })
  show('/v1/snapshot', 'admin', (exchange) => sendBackup(service, exchange))
  if (parts.keyValue) {
    addKeys(parts, (methods, path, route) => add(methods, path, { ...route, isData: true }))
  }
  const verb = (name: AdminVerb): Route => ({
    role: 'admin',
    run: (exchange) => runVerb(parts, exchange, name),
  })
  for (const name of ADMIN_VERBS) {
    if (name !== 'config.set') add(['POST'], pathOfVerb(name), verb(name))
  }
  // The settings hold no secret, so the role that reads the status may read them.
  show('/v1/config', 'read', (exchange) => showConfig(parts, exchange))
  add(['PUT'], '/v1/config', verb('config.set'))

  const find = (method: string, path: string): Route | null => {
    const routed = path.startsWith(KEY_PATH) ? KEY_PATH : path
    // The router would decode the path, and the checks above would see another path than the handler.
    if (routed.includes('%')) return null
    return (router.find(method as Method, routed)?.store as Route | undefined) ?? null
  }

  return async (exchange) => {
    try {
      await dispatch(parts, find, exchange)
    } catch (error) {
      if (!(error instanceof Refusal)) parts.failed(error)
      exchange.refuse(error instanceof Refusal ? error : new Refusal(errorBodyOf(error)))
    }
  }
}

function addKeys(
  parts: KvParts,
  add: (methods: readonly Method[], path: string, route: Route) => void,
): void {
  add(['GET', 'HEAD'], '/v1/kv', { role: 'read', run: (exchange) => listKeys(parts, exchange) })
  add(['DELETE'], '/v1/kv', { role: 'write', run: (exchange) => deleteKeys(parts, exchange) })
  add(['POST'], '/v1/txn', { role: 'write', run: (exchange) => runTransaction(parts, exchange) })
  add(['GET', 'HEAD'], '/v1/leases', { role: 'read', run: (one) => listLeases(parts, one) })
  for (const verb of LEASE_VERB_NAMES) {
    const run = (exchange: Exchange) => changeLease(parts, exchange, verb)
    add(['POST'], `/v1/leases/${verb}`, { role: 'write', run })
  }
  add(['GET'], '/v1/watch', { role: 'read', run: (exchange) => watchKeys(parts, exchange) })
  // The key itself never reaches the router, which would decode it as UTF-8.
  add(['GET', 'HEAD'], KEY_PATH, { role: 'read', run: (exchange) => getKey(parts, exchange) })
  for (const type of KV_OPERATION_TYPES) {
    const run = (exchange: Exchange) => writeKey(parts, exchange, type)
    const method: Method | null = KV_OPERATIONS[type].method
    if (method !== null) add([method], KEY_PATH, { role: 'write', run })
  }
}

async function dispatch(
  parts: RouteParts,
  find: (method: string, path: string) => Route | null,
  exchange: Exchange,
): Promise<void> {
  const { request } = exchange
  const method = request.method ?? ''
  exchange.target = parseTarget(request.url ?? '')
  const { path } = exchange.target
  if (method === 'OPTIONS') return answerPreflight(exchange)
  const route = find(method, path)
  if (route?.role === null) return route.run(exchange)
  // A stranger learns nothing of which paths there are.
  const caller = await parts.access(request)
  if (caller instanceof Refusal) throw caller
  // The client may have gone, and the node may be stopping.
  if (exchange.answered) return
  exchange.caller = caller
  if (caller.origin !== null) exchange.header(corsHeaders(caller.origin))
  const priority = caller.role !== 'admin' ? 'ordinary' : route?.isData ? 'admin' : 'operator'
  if (!parts.admit(request, priority)) {
    exchange.header({ connection: 'close' })
    if (path !== METRICS_PATH) throw refuseOverloaded()
  }
  if (route === null) throw unrouted(find, method, path)
  if (!permits(caller.role, route.role)) {
    throw refuse('unauthorised', `this needs the ${route.role} token, not the ${caller.role} one`)
  }
  const wrongCluster = checkCluster(parts.service, request.headers['raft-cluster-id'])
  if (wrongCluster !== null) throw wrongCluster
  return route.run(exchange)
}

/** Also for WebSockets. Null when the request names no cluster, or this one. */
export function checkCluster(
  service: Service,
  wanted: string | string[] | undefined,
): Refusal | null {
  if (wanted === undefined) return null
  const { clusterId } = service.status()
  if (clusterId === wanted) return null
  if (clusterId === null) return refuse('not-founded', 'this node has no cluster yet')
  return refuse('wrong-cluster', `this node is in cluster ${clusterId}, not in ${wanted}`)
}

function unrouted(
  find: (method: string, path: string) => Route | null,
  method: string,
  path: string,
): Refusal {
  const allowed = METHODS.filter((one) => find(one, path) !== null)
  if (allowed.length === 0) return refuse('not-found', 'there is nothing at this path')
  const error = errorBody('bad-request', `${method} is not possible here`)
  return new Refusal(error, { status: 405, headers: { allow: allowed.join(', ') } })
}

function corsHeaders(origin: string): Record<string, string> {
  return {
    'access-control-allow-origin': origin,
    'access-control-expose-headers': 'ETag, Raft-Lag-Ms, Raft-Role, Retry-After',
    vary: 'Origin',
  }
}

/** A browser asks first, and cannot send a token with the question. The request itself is checked when it comes. */
function answerPreflight(exchange: Exchange): void {
  const { origin } = exchange.request.headers
  if (origin !== undefined) {
    exchange.header({
      ...corsHeaders(origin),
      'access-control-allow-methods': METHODS.join(', '),
      'access-control-allow-headers':
        'Authorization, Content-Type, If-Match, If-None-Match, Idempotency-Key, Last-Event-ID, ' +
        'Raft-Cluster-Id, Traceparent, Tracestate',
      'access-control-max-age': '600',
    })
  }
  exchange.reply({ status: 204, headers: { allow: [...METHODS, 'OPTIONS'].join(', ') } })
}

function answerText(exchange: Exchange, text: string): void {
  const headers = { 'content-type': 'text/plain; charset=utf-8' }
  exchange.reply({ status: 200, headers, body: `${text}\n` })
}

function answerReady(service: Service, exchange: Exchange): void {
  const { ready, reason } = service.readiness()
  if (ready) return answerText(exchange, 'ready')
  const founded = service.status().clusterId !== null
  throw refuse(founded ? 'no-leader' : 'not-founded', reason)
}
