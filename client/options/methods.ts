/**
 * The options of `connect` and of each method of the client. The type checker demands a row for
 * each method, and a validator for each option.
 */
import {
  ANY,
  checkFields,
  checkOptions,
  FLAG,
  FUNCTION,
  lenient,
  MS,
  NUMBER,
  oneOf,
  type Rules,
  SIGNAL,
  TEXT,
} from '../../base/options/check.ts'
import { LIST_RANGE, PUT_ATTRIBUTES } from './transaction.ts'

/** The last parameter of a method, if that is an object with an optional `signal`. */
type OptionsOf<Method> = Method extends (...given: infer Given) => unknown
  ? Required<Given> extends [...unknown[], infer Last]
    ? 'signal' extends keyof Last
      ? Last
      : never
    : never
  : never

export type MethodRules<Client> = {
  readonly [Name in Exclude<keyof Client, Internal> as [OptionsOf<Client[Name]>] extends [never]
    ? never
    : Name]: Rules<OptionsOf<Client[Name]>>
}

type Internal = 'queuePage'

export const CALL = { signal: SIGNAL, timeoutMs: lenient(MS) }
const READ = { ...CALL, consistency: oneOf('linearizable', 'stale') }
const GET = { atRevision: NUMBER, ...READ }
const LIST = { ...LIST_RANGE, from: ANY, to: ANY, ...GET }
const PUT = { ...PUT_ATTRIBUTES, ...CALL }
const HOLD = { ttlMs: MS, waitMs: lenient(MS), signal: SIGNAL }
const LOCK = { ...HOLD, outlivesProcess: FLAG, caller: TEXT }

export const METHODS = {
  put: PUT,
  putMany: PUT,
  append: CALL,
  increment: CALL,
  delete: CALL,
  cas: { ttlMs: MS, ...CALL },
  deleteRange: CALL,
  txn: CALL,
  grantLease: { endsWithProcess: FLAG, ...CALL },
  keepLease: CALL,
  revokeLease: CALL,
  leases: { after: lenient(NUMBER), limit: lenient(NUMBER), ...READ },
  lock: LOCK,
  semaphore: LOCK,
  elect: LOCK,
  elected: { signal: SIGNAL },
  queues: { name: TEXT, ...READ },
  once: { retry: FLAG, keepMs: MS, ...HOLD },
  schedule: { timezone: TEXT, lateMs: lenient(MS), retry: FLAG, onError: FUNCTION, signal: SIGNAL },
  get: GET,
  getBytes: GET,
  getItem: GET,
  ttl: READ,
  list: LIST,
  listBytes: LIST,
  watch: {
    from: ANY,
    initial: FLAG,
    previous: FLAG,
    onStart: FUNCTION,
    onIdle: FUNCTION,
    signal: SIGNAL,
  },
  command: CALL,
  query: READ,
  call: CALL,
  ask: READ,
  status: CALL,
  admin: CALL,
  snapshot: { readsLevel: NUMBER, ...CALL },
}

export const CONNECT = {
  token: TEXT,
  clearText: FLAG,
  WebSocket: FUNCTION,
  clusterId: TEXT,
  followLeader: FLAG,
  operator: FLAG,
  cron: FUNCTION,
  pid: lenient(NUMBER),
  caller: TEXT,
  ...CALL,
}

export type Method = keyof typeof METHODS

/** These change nothing, so an option that they do not know can do no lasting harm. */
const READS: ReadonlySet<Method> = new Set<Method>([
  ...(['leases', 'elected', 'queues', 'get', 'getBytes', 'getItem', 'ttl', 'list'] as const),
  ...(['listBytes', 'watch', 'query', 'ask', 'status', 'snapshot'] as const),
])

export function checkMethod(method: Method, options: unknown): void {
  if (READS.has(method)) checkOptions(method, options, METHODS[method])
  else checkFields(method, options, METHODS[method])
}
