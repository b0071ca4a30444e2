/**
 * Changes of the cluster itself, over HTTP: members, leader, settings, users. This file checks the
 * shape of a request and passes it on by name. The leader decides whether the change may be made
 * now.
 */
import { decodeJsonObject } from '../../../../base/json.ts'
import { flag, integer, isInteger, isObject, oneOf, text } from '../../../../base/pure/shapes.ts'
import { CLIENT_ROLES } from '../../../../protocol/secure/client-hello.ts'
import type { Service } from '../../../service.ts'
import type { GatewayLimits } from '../../limits.ts'
import { requireBoundedJson } from '../../requests/json-bounds.ts'
import { errorBody, errorBodyOf, invalidField, Refusal, refuse } from '../../requests/refusal.ts'
import type { Store } from '../../requests/store.ts'
import {
  isUserOperation,
  runUserOperation,
  USER_FIELDS,
} from '../../requests/users/user-operations.ts'
import type { Exchange } from '../wire/exchange.ts'

/** The size limit of a body. A request only names members and settings, so it needs far less. */
const BODY_BYTES_MAX = 16 * 1024
/** The longest reference to a member: a memberId, a name, or the first digits of a node key. */
const ID_CHARS_MAX = 128

export interface AdminParts {
  readonly service: Service
  readonly store: Store
  readonly limits: GatewayLimits
}

type Check = readonly [what: string, isRight: (value: unknown) => boolean]

const MEMBER: Check = [
  "a member's id, name, or the start of its key",
  (value) => value !== '' && text(ID_CHARS_MAX)(value),
]
const SWITCH: Check = ['true or false', flag]
const PERIOD: Check = ['a non-negative integer of milliseconds', integer(0)]
const GRANTED: Check = ['a list of prefixes and ranges', Array.isArray]
const FIELDS = {
  ...{ id: MEMBER, with: MEMBER, to: MEMBER },
  ...{
    dryRun: SWITCH,
    revoke: SWITCH,
    loseData: SWITCH,
    once: SWITCH,
    off: SWITCH,
    roaming: SWITCH,
    graceMs: PERIOD,
    validMs: PERIOD,
  },
  name: ['a string', (value) => typeof value === 'string'],
  s3Secret: ['a string', (value) => typeof value === 'string'],
  ...{ read: GRANTED, write: GRANTED },
  role: ['read, write or admin', oneOf(CLIENT_ROLES)],
  ifConfig: ['the index of a configuration', integer(1)],
  settings: ['an object of names and values', isObject],
} as const satisfies Record<string, Check>
export type Field = keyof typeof FIELDS

/** These fields are required by every admin operation that takes them. */
export const REQUIRED: readonly Field[] = ['id', 'settings', 'name', 's3Secret']

/**
 * The fields of each admin operation, by its name. `members.add` is at /v1/members/add;
 * `config.set` is PUT /v1/config.
 */
export const ADMIN_FIELDS = {
  'members.add': ['id', 'dryRun', 'ifConfig'],
  'members.remove': ['id', 'dryRun', 'ifConfig', 'revoke', 'graceMs', 'loseData'],
  'members.promote': ['id', 'dryRun', 'ifConfig'],
  'members.replace': ['id', 'with', 'dryRun', 'ifConfig', 'loseData'],
  'members.away': ['id', 'off', 'dryRun', 'ifConfig'],
  'leader.transfer': ['to'],
  leave: [],
  token: ['role'],
  'token.rotate': ['graceMs', 'revoke'],
  invite: ['once', 'validMs'],
  'config.set': ['settings', 'dryRun', 'ifConfig'],
  ...USER_FIELDS,
  // Only the host of functions reads the users as last known.
  'users.list': [],
} as const satisfies Record<string, readonly Field[]>

export type AdminOperation = keyof typeof ADMIN_FIELDS
export const ADMIN_OPERATIONS = Object.keys(ADMIN_FIELDS) as AdminOperation[]

export function pathOfAdminOperation(name: AdminOperation): string {
  return `/v1/${name.replace('.', '/')}`
}

export async function runAdminOperation(
  parts: AdminParts,
  exchange: Exchange,
  name: AdminOperation,
): Promise<void> {
  const bytes = await exchange.body('the body of an admin request', BODY_BYTES_MAX)
  requireBoundedJson(bytes, parts.limits)
  const args = parseArguments(name, bytes)
  exchange.json(
    await (isUserOperation(name)
      ? runUserOperation(parts.store.users, exchange.call, name, args)
      : askAdmin(parts, exchange, name, args)),
  )
}

export async function showConfig(parts: AdminParts, exchange: Exchange): Promise<void> {
  exchange.json(await askAdmin(parts, exchange, 'config.get'))
}

/**
 * Parses and checks the arguments of an admin operation. An empty body means no arguments. Throws a
 * Refusal.
 */
export function parseArguments(name: AdminOperation, bytes: Uint8Array): Record<string, unknown> {
  const fields: readonly Field[] = ADMIN_FIELDS[name]
  const body = bytes.length === 0 ? {} : decodeJsonObject(bytes)
  if (body === null) throw refuse('bad-request', 'the body is not JSON, or not one JSON object')
  const args: Record<string, unknown> = {}
  for (const [word, value] of Object.entries(body)) {
    const field = fields.find((one) => one === word)
    if (field === undefined) {
      const known = fields.join(', ') || 'nothing'
      throw refuse('bad-request', `${JSON.stringify(word)} is unknown here; this takes ${known}`)
    }
    if (value === null) continue
    const [what, isRight] = FIELDS[field]
    const given = FIELDS[field] === MEMBER && isInteger(value, 1) ? String(value) : value
    if (!isRight(given)) throw invalidField(field, what, value)
    args[field] = given
  }
  const missing = fields.filter((field) => REQUIRED.includes(field) && !(field in args))
  if (missing.length > 0)
    throw refuse('bad-request', `the required field ${missing.join(', ')} is missing`)
  return args
}

type Outcome = { readonly ok: true; readonly result: unknown } | { readonly error: Refusal }

export async function askAdmin(
  { service, limits }: AdminParts,
  { call }: Pick<Exchange, 'call'>,
  name: AdminOperation | 'config.get',
  args: object = {},
): Promise<unknown> {
  const effect = name === 'config.get' ? 'read' : 'write'
  const outcome = await call.ask<Outcome>(effect, (done) => {
    const timer = setTimeout(() => {
      const message = 'the leader did not answer in time'
      done({ error: new Refusal(errorBody('timeout', message, effect === 'write')) })
    }, limits.requestTimeoutMs)
    const asked = call.user?.service ?? service
    asked
      .admin(name, args)
      .then(
        (result) => done({ ok: true, result: result ?? null }),
        (failure) => done({ error: new Refusal(errorBodyOf(failure)) }),
      )
      .finally(() => clearTimeout(timer))
    return () => clearTimeout(timer)
  })
  if ('error' in outcome) throw outcome.error
  return outcome.result
}
