/**
 * The HTTP interface as an OpenAPI 3.1 document, which `GET /v1/openapi.json` answers. Paths,
 * methods and roles come from the router, and the rest from the tables of the gateway. The routes
 * of the store describe themselves (store-routes.ts), as do those of tickets and admin operations.
 * The others are described here.
 */

import { CHANGE } from '../../../../protocol/admin/members.ts'
import { PUBLIC_NAMES, routeOf } from '../../../../protocol/admin/table.ts'
import { CARRIERS } from '../../../../protocol/carriers.ts'
import { STEP_TYPES } from '../../../../protocol/kv/operation-table.ts'
import { ERROR_CODES, type ErrorCode, RELATIONS } from '../../../../protocol/protocol.ts'
import type { ClientRole } from '../../../../protocol/secure/client-hello.ts'
import type { LostQuorum, NetworkStatus } from '../../../../protocol/status.ts'
import type { MemberReport, MemberStatus, NodeStatus } from '../../../service.ts'
import type { GatewayLimits } from '../../limits.ts'
import { describeAdminRoute } from '../routes/admin.ts'
import { APPS_OPERATION } from '../routes/apps.ts'
import { FILE_OPERATION, FILE_PATH, LINK_OPERATION, LINK_PATH } from '../routes/files.ts'
import { STORE_ROUTES } from '../routes/store-routes.ts'
import { TICKET_OPERATION, TICKET_PATH } from '../routes/watch-tickets.ts'
import { UNKNOWN_CODING } from '../wire/content-coding.ts'
import { MEANINGS, OTHER_REQUEST } from '../wire/problem.ts'
import {
  ANY_WHOLE,
  BASE64,
  bytes,
  COUNT,
  FLAG,
  HEADERS,
  type HeaderName,
  IDEMPOTENCY_KEY_HEADER,
  inHeader,
  type Json,
  json,
  list,
  type Operation,
  object,
  oneOfWords,
  orNull,
  ref,
  request,
  TEXT,
  WHOLE,
} from './openapi-parts.ts'

export interface RouteRow {
  readonly method: string
  /** The path template, such as `/v1/kv/{key}`. */
  readonly path: string
  readonly role: ClientRole | null
}

// --- schemas -------------------------------------------------------------------------------------

const ITEM = object({ revision: COUNT }, { ...bytes('key'), ...bytes('value') })
const ALARMS = list(object({ kind: TEXT, detail: TEXT, since: TEXT }))
const DURATIONS = object({ count: COUNT, meanMs: { type: 'number' }, p99Ms: { type: 'number' } })
const NAT = oneOfWords('open', 'keeps-ports', 'random-ports', 'unknown')
const LAUNCH = { program: TEXT, name: TEXT, user: TEXT }
const CARRIED = { carrier: orNull(oneOfWords(...CARRIERS)), relay: orNull(TEXT) }
const STATE_HASH = object({ index: WHOLE, hash: TEXT })

const SCHEMAS: Readonly<Record<string, Json>> = {
  Item: ITEM,
  Comparison: request(
    { target: oneOfWords('value', 'exists', 'revision', 'createRevision', 'version', 'lease') },
    {
      ...bytes('key'),
      op: { ...oneOfWords(...RELATIONS), default: '=' },
      value: { type: ['string', 'integer', 'boolean'] },
      valueBase64: BASE64,
    },
  ),
  Step: {
    oneOf: STEP_TYPES.map((op) => request({ op: { const: op } }, STORE_ROUTES[op].step)),
  },
  Member: object(
    {
      memberId: COUNT,
      nodeId: TEXT,
      name: TEXT,
      url: orNull(TEXT),
      role: oneOfWords('voter', 'learner'),
      isLeader: FLAG,
      matchIndex: orNull(WHOLE),
      lag: orNull(WHOLE),
      link: oneOfWords('direct', 'down', 'self'),
      ...CARRIED,
      rttMs: orNull({ type: 'number' }),
    } satisfies Record<Exclude<keyof MemberStatus, 'isOftenAway' | 'memory' | 'version'>, Json>,
    {
      isOftenAway: FLAG,
      version: orNull(TEXT),
      memory: object({ bytes: WHOLE, stateBytesMax: WHOLE }),
    },
  ),
  Network: object(
    {
      nat: NAT,
      outsideAddress: orNull(TEXT),
      localAddress: orNull(TEXT),
      port: WHOLE,
      unreached: list(
        object(
          {
            nodeId: TEXT,
            name: orNull(TEXT),
            nat: NAT,
            outsideAddress: orNull(TEXT),
            forMs: WHOLE,
            isRunning: FLAG,
            isOverdue: FLAG,
          },
          { lanAddress: TEXT },
        ),
      ),
    } satisfies Record<Exclude<keyof NetworkStatus, 'lan' | 'isOffline'>, Json>,
    {
      isOffline: FLAG,
      lan: object({
        subnet: orNull(TEXT),
        isContainer: FLAG,
        usesMdns: FLAG,
        usesTls: FLAG,
        firewall: orNull(
          object({
            tool: oneOfWords('ufw', 'firewalld', 'nftables', 'iptables'),
            isActive: FLAG,
            chains: list(TEXT),
          }),
        ),
      }),
    },
  ),
  Report: object(
    {
      memberId: COUNT,
      clockOffsetMs: orNull(ANY_WHOLE),
      leaderId: orNull(COUNT),
      appliedIndex: WHOLE,
      stalledMs: WHOLE,
      missingLinks: list(
        object(
          {
            memberId: COUNT,
            forMs: WHOLE,
            dial: orNull(oneOfWords('refused', 'silent', 'unreachable')),
          },
          { isUnresolved: FLAG },
        ),
      ),
      alarms: ALARMS,
      directory: TEXT,
      freeBytes: orNull(WHOLE),
      clients: WHOLE,
      writesPerSecond: WHOLE,
      readsPerSecond: WHOLE,
      fsync: orNull(DURATIONS),
      commit: orNull(DURATIONS),
    } satisfies Record<
      Exclude<
        keyof MemberReport,
        | 'lastEntry'
        | 'isLogFull'
        | 'behind'
        | 'chunkRoomBytes'
        | 'routerAddress'
        | 'launch'
        | 'servesHttps'
        | 'httpsPort'
        | 'hasDnsHook'
        | 'majorityRttMs'
        | 'chosenTerm'
        | 'memoryBytes'
        | 'functions'
      >,
      Json
    >,
    {
      lastEntry: object({ term: WHOLE, index: WHOLE }),
      isLogFull: FLAG,
      routerAddress: TEXT,
      launch: object({ by: TEXT }, LAUNCH),
      servesHttps: FLAG,
      httpsPort: WHOLE,
      hasDnsHook: FLAG,
      majorityRttMs: { type: 'number' },
      chosenTerm: WHOLE,
      memoryBytes: WHOLE,
      functions: list(
        object(
          { name: TEXT, requests: WHOLE, errors: WHOLE, sumMs: WHOLE, restarts: WHOLE },
          { urls: list(TEXT) },
        ),
      ),
      chunkRoomBytes: WHOLE,
      behind: list(
        object({ memberId: COUNT, bytes: WHOLE, bytesPerSecond: WHOLE, isLineBusy: FLAG }),
      ),
    },
  ),
  LostQuorum: object({
    lostDisks: list(TEXT),
    missing: list(TEXT),
    waiting: list(TEXT),
    isFinal: FLAG,
    survivor: orNull(TEXT),
  } satisfies Record<keyof LostQuorum, Json>),
  Status: object(
    {
      version: TEXT,
      clusterId: orNull(TEXT),
      topic: { ...TEXT, description: 'masked' },
      nodeId: TEXT,
      memberId: orNull(COUNT),
      name: TEXT,
      runtime: TEXT,
      machine: { ...orNull(TEXT), description: 'null: the key-value store' },
      role: oneOfWords('follower', 'preCandidate', 'candidate', 'leader', 'learner', 'blank'),
      term: WHOLE,
      leaderId: orNull(COUNT),
      leaderUrl: orNull(TEXT),
      commitIndex: WHOLE,
      appliedIndex: WHOLE,
      firstIndex: WHOLE,
      lastIndex: WHOLE,
      snapshotIndex: WHOLE,
      featureLevel: WHOLE,
      snapshot: orNull(
        object({
          state: oneOfWords('idle', 'writing', 'receiving', 'loading', 'sending'),
          index: orNull(WHOLE),
          bytes: WHOLE,
          sizeBytes: orNull(WHOLE),
        }),
      ),
      state: orNull(object({ bytes: WHOLE, bytesMax: WHOLE }, { limitedBy: WHOLE })),
      stateHash: orNull(STATE_HASH),
      stateHashes: list(STATE_HASH),
      quorum: object({ needed: WHOLE, alive: WHOLE }),
      founding: orNull(
        object(
          { have: WHOLE, need: WHOLE, missing: list(TEXT) },
          { unlinked: list(list(TEXT)), heldBy: TEXT },
        ),
      ),
      members: list(ref('Member')),
      applicants: list(object({ nodeId: TEXT, name: TEXT, url: orNull(TEXT), ...CARRIED })),
      alarms: ALARMS,
      reports: list(ref('Report')),
      uptimeMs: { type: 'number' },
    } satisfies Record<
      Exclude<
        keyof NodeStatus,
        | 'keys'
        | 'logTimeMs'
        | 'lastLaunches'
        | 'network'
        | 'networkUsers'
        | 'access'
        | 'electionMs'
        | 'entriesToReplay'
        | 'lostQuorum'
        | 'objects'
        | 's3Url'
        | 'zones'
        | 'points'
        | 'backup'
        | 'isDrill'
        | 'withheld'
        | 'domains'
        | 'volumes'
        | 'alerts'
      >,
      Json
    >,
    {
      keys: WHOLE,
      logTimeMs: WHOLE,
      lastLaunches: list(object({ memberId: COUNT, directory: TEXT, by: TEXT }, LAUNCH)),
      network: ref('Network'),
      networkUsers: list(TEXT),
      access: object({ setting: TEXT, open: list(TEXT) }),
      electionMs: WHOLE,
      entriesToReplay: WHOLE,
      lostQuorum: ref('LostQuorum'),
      objects: ref('Objects'),
      s3Url: TEXT,
      alerts: TEXT,
      volumes: list(
        object(
          {
            name: TEXT,
            sizeBytes: orNull(WHOLE),
            storedBytes: WHOLE,
            primary: orNull(TEXT),
            ports: list(WHOLE),
            replicas: list(object({ machine: TEXT, behindMs: WHOLE }, { problem: TEXT })),
            failures: list(object({ machine: TEXT, failure: TEXT })),
          },
          { strays: list(object({ machine: TEXT, path: TEXT })) },
        ),
      ),
      domains: list(
        object(
          {
            name: TEXT,
            kind: oneOfWords('app', 's3', 'bucket', 'volume'),
            to: TEXT,
            isAutomatic: FLAG,
            isPending: FLAG,
            validForMs: orNull({ type: 'integer' }),
          },
          {
            ports: list(WHOLE),
            challenge: oneOfWords('dns'),
            isOrphaned: FLAG,
            isPrivate: FLAG,
            needsBucketGrant: FLAG,
            exempt: list(TEXT),
            failure: TEXT,
            retryInMs: WHOLE,
          },
        ),
      ),
      points: object(
        { schedule: orNull(TEXT), count: WHOLE, bytes: WHOLE, newestAgeMs: orNull(WHOLE) },
        { evictedMsAgo: WHOLE },
      ),
      isDrill: FLAG,
      withheld: oneOfWords('warning', 'critical', 'down'),
      backup: object(
        { ageMs: orNull(WHOLE) },
        {
          cron: TEXT,
          target: TEXT,
          keep: TEXT,
          bytesPerSecond: WHOLE,
          isLate: FLAG,
          failure: TEXT,
          others: list(
            object({ target: TEXT, ageMs: WHOLE }, { isBesideData: FLAG, isOfRemovedMember: FLAG }),
          ),
          memberId: COUNT,
          isBesideData: FLAG,
          isOfRemovedMember: FLAG,
          isAppendOnly: FLAG,
          isInherited: FLAG,
          pruneFailure: TEXT,
          readFailure: TEXT,
          lacksRoom: FLAG,
          isVersioned: FLAG,
          damagedFiles: COUNT,
        },
      ),
      zones: list(
        object({
          name: TEXT,
          memberIds: list(COUNT),
          quorumSurvives: FLAG,
          dataSurvives: FLAG,
          waitingBytes: WHOLE,
          waitingEntries: orNull(WHOLE),
        }),
      ),
    },
  ),
  Objects: object(
    {
      buckets: WHOLE,
      objects: WHOLE,
      bytes: WHOLE,
      inlineBytes: WHOLE,
      chunks: WHOLE,
      ...{
        copiesWanted: WHOLE,
        fewestCopies: WHOLE,
        missingCopies: WHOLE,
        unreadableChunks: WHOLE,
      },
      oneCopyBytes: WHOLE,
      soleHolders: list(COUNT),
      repair: object({ bytesLeft: WHOLE, bytesPerSecond: WHOLE }),
      isCollectionHeld: FLAG,
      disks: list(
        object(
          { memberId: COUNT, bytes: WHOLE, isFull: FLAG },
          {
            soleBytes: WHOLE,
            capacityBytes: WHOLE,
            roomBytes: WHOLE,
            isDraining: FLAG,
            fault: TEXT,
          },
        ),
      ),
      isWeighted: FLAG,
      room: object({
        bytes: orNull(WHOLE),
        limit: oneOfWords('chunks', 'log', 'max-state'),
        memberIds: list(COUNT),
        metadataBytes: WHOLE,
      }),
    } satisfies Record<
      Exclude<
        keyof NonNullable<NodeStatus['objects']>,
        'bucketsWithoutZone' | 'keepsFoundChunks' | 'isListingChunks' | 'ofApps'
      >,
      Json
    >,
    {
      bucketsWithoutZone: list(TEXT),
      keepsFoundChunks: FLAG,
      isListingChunks: FLAG,
      ofApps: object({ buckets: WHOLE, objects: WHOLE, bytes: WHOLE }),
    },
  ),
  Change: CHANGE.schema,
  Problem: object({
    type: TEXT,
    title: TEXT,
    status: COUNT,
    code: oneOfWords(...ERROR_CODES),
    detail: TEXT,
    retriable: { ...FLAG, description: 'the same request may succeed later' },
    maybeApplied: { ...FLAG, description: 'the write may have run, or may still run' },
  }),
}

// --- parameters and headers ----------------------------------------------------------------------

const CLUSTER = inHeader('Raft-Cluster-Id', TEXT, 'refuse this if the node is in another cluster')
/**
 * The headers of error responses, by status. The ETag of a refused write is the present revision of
 * its key, if the key exists.
 */
const PROBLEM_HEADERS: Readonly<Record<number, readonly HeaderName[]>> = {
  400: ['ETag'],
  401: ['WWW-Authenticate'],
  404: ['ETag'],
  412: ['ETag'],
  413: ['ETag'],
  429: ['Retry-After'],
  503: ['Retry-After'],
}

// --- operations ----------------------------------------------------------------------------------

const PLAIN = { 'text/plain': { schema: TEXT } }

/** The errors that every request that needs a role can get. */
const COMMON_ERRORS: readonly ErrorCode[] = [
  ...(['bad-request', 'unauthorised', 'forbidden-origin', 'wrong-cluster'] as const),
  ...(['overloaded', 'internal', 'no-leader', 'not-founded', 'closing', 'timeout'] as const),
]

/** Returns the description of every route, by method and path, such as `GET /v1/status`. */
export function operationsWith(limits: GatewayLimits): Readonly<Record<string, Operation>> {
  const ofStore = Object.values(STORE_ROUTES).map(({ method, path, describe }) => [
    `${method} ${path}`,
    describe(limits),
  ])
  return {
    ...Object.fromEntries(ofStore),
    [`POST ${TICKET_PATH}`]: TICKET_OPERATION,
    [`POST ${LINK_PATH}`]: LINK_OPERATION,
    [`GET ${FILE_PATH}`]: FILE_OPERATION,
    'GET /v1/apps': APPS_OPERATION,
    ...Object.fromEntries(
      PUBLIC_NAMES.map((name) => [routeOf(name).join(' '), describeAdminRoute(name)]),
    ),
    'GET /': { summary: 'the dashboard', answer: { 'text/html': { schema: TEXT }, ...PLAIN } },
    'GET /healthz': { summary: 'the process lives', answer: PLAIN },
    'GET /readyz': {
      summary: 'the node knows a leader and has caught up',
      answer: PLAIN,
      errors: ['no-leader', 'not-founded'],
    },
    'GET /metrics': { summary: 'metrics in the text format of Prometheus', answer: PLAIN },
    'GET /v1/openapi.json': { summary: 'this document', answer: json({ type: 'object' }) },
    'GET /v1/status': {
      summary: 'how the node sees the cluster',
      answer: json(ref('Status')),
      headers: ['Raft-Role', 'Raft-Proxied'],
    },
    'GET /v1/members': { summary: 'the members', answer: json(list(ref('Member'))) },
    'GET /v1/leader': {
      summary: 'the leader; null while none is known',
      answer: json(object({ leaderId: orNull(COUNT), leaderUrl: orNull(TEXT), term: WHOLE })),
    },
    'GET /v1/snapshot': {
      summary:
        'a snapshot of the replicated state and the assets of sites, without the data of other large objects',
      answer: { 'application/octet-stream': {} },
      headers: ['Raft-Cluster-Id', 'Raft-Index', 'Raft-Snapshot-Sha256'],
      errors: ['disk-full', 'unsafe'],
    },
  }
}

// --- the document --------------------------------------------------------------------------------

/** Throws when a route is not described here. */
export function openApiOf(routes: readonly RouteRow[], limits: GatewayLimits): Json {
  const operations = operationsWith(limits)
  const paths: Record<string, Record<string, Json>> = {}
  // HEAD routes are left out of the document, since each is its GET route without the body.
  for (const route of routes.filter(({ method }) => method !== 'HEAD')) {
    const operation = operations[`${route.method} ${route.path}`]
    if (operation === undefined)
      throw new Error(`bug: ${route.method} ${route.path} has no OpenAPI description`)
    const method = route.method.toLowerCase()
    paths[route.path] = { ...paths[route.path], [method]: operationJson(route, operation) }
  }
  return {
    openapi: '3.1.0',
    info: {
      title: 'raft-p2p',
      version: '1',
      description:
        'Any node answers. A program of the same user on the machine of the node needs no token for the roles read and write.',
    },
    paths,
    components: {
      schemas: SCHEMAS,
      responses: {
        ...PROBLEMS,
        [OTHER_REQUEST]: {
          ...problem(['bad-request']),
          description: 'the Idempotency-Key came with another request before',
        },
        [UNKNOWN_CODING]: {
          ...problem(['bad-request']),
          description: 'Content-Encoding is neither gzip nor deflate',
        },
      },
      parameters: { cluster: CLUSTER },
      securitySchemes: {
        token: { type: 'http', scheme: 'bearer', description: 'what `raft-p2p token` prints' },
      },
    },
  }
}

function operationJson({ method, path, role }: RouteRow, operation: Operation): Json {
  const { summary, parameters = [], body, isBodyOptional = false, answer } = operation
  const { headers = [], unchanged, errors = [] } = operation
  const key = { name: 'key', in: 'path', required: true, schema: TEXT }
  const all = [...(path.includes('{key}') ? [key] : []), ...parameters]
  const needsToken = { token: role === null ? [] : [role] }
  return {
    operationId: nameOf(method, path),
    summary,
    // The empty requirement makes the token optional: a program that runs on the node's host as the
    // same OS user needs none.
    security: role === null ? [] : role === 'admin' ? [needsToken] : [needsToken, {}],
    parameters: role === null ? all : [...all, { $ref: '#/components/parameters/cluster' }],
    ...(body !== undefined && { requestBody: { required: !isBodyOptional, content: body } }),
    responses: {
      200: {
        description: 'done',
        ...(headers.length > 0 && { headers: headersJson(headers) }),
        content: answer,
      },
      ...(operation.hasRanges && {
        206: { description: 'the part that `Range` asks for', content: answer },
        416: { description: '`Range` begins after the end' },
      }),
      ...(unchanged !== undefined && {
        304: { description: unchanged, headers: headersJson(['ETag']) },
      }),
      ...problemsOf([...(role === null ? [] : COMMON_ERRORS), ...errors], all),
      ...(body !== undefined && {
        [UNKNOWN_CODING]: { $ref: `#/components/responses/${UNKNOWN_CODING}` },
      }),
    },
  }
}

/** Returns the operationId: `POST /v1/members/add` becomes postMembersAdd. */
function nameOf(method: string, path: string): string {
  const words = path.replace(/^\/v1/, '').match(/[a-z]+/g) ?? ['root']
  const capitals = words.map((word) => word.charAt(0).toUpperCase() + word.slice(1))
  return method.toLowerCase() + capitals.join('')
}

function headersJson(names: readonly HeaderName[]): Json {
  return Object.fromEntries(names.map((name) => [name, HEADERS[name]]))
}

/**
 * The description of the error response for each HTTP status, with the error codes that it may
 * carry.
 */
const PROBLEMS = Object.fromEntries(
  [...new Set(ERROR_CODES.map((code) => MEANINGS[code].status))].map((status) => {
    const codes = ERROR_CODES.filter((code) => MEANINGS[code].status === status)
    return [status, problem(codes, PROBLEM_HEADERS[status])]
  }),
)

function problem(codes: readonly ErrorCode[], headers: readonly HeaderName[] = []): Json {
  return {
    description: codes.map((code) => `${code}: ${MEANINGS[code].title}`).join('; '),
    ...(headers.length > 0 && { headers: headersJson(headers) }),
    content: { 'application/problem+json': { schema: ref('Problem') } },
  }
}

function problemsOf(codes: readonly ErrorCode[], parameters: readonly Json[]): Json {
  const statuses = [
    ...codes.map((code) => MEANINGS[code].status),
    ...(parameters.includes(IDEMPOTENCY_KEY_HEADER) ? [OTHER_REQUEST] : []),
  ]
  return Object.fromEntries(
    statuses.map((status) => [status, { $ref: `#/components/responses/${status}` }]),
  )
}
