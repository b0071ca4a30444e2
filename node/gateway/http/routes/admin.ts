/** The routes of the admin operations, and their descriptions. Both come from protocol/admin/. */
import { decodeJsonObject } from '../../../../base/json.ts'
import { parseArguments } from '../../../../protocol/admin/arguments.ts'
import { schemaOf } from '../../../../protocol/admin/fields.ts'
import { CHANGE } from '../../../../protocol/admin/members.ts'
import { PLAN } from '../../../../protocol/admin/row.ts'
import {
  ADMIN_TABLE,
  fieldsOf,
  type PublicName,
  routeOf,
} from '../../../../protocol/admin/table.ts'
import type { Service } from '../../../service.ts'
import type { CheckAdmin, ConfirmAdmin } from '../../access/epochs.ts'
import type { GatewayLimits } from '../../limits.ts'
import { type AdminCaller, startOperation } from '../../requests/admin-operations.ts'
import { requireBoundedJson } from '../../requests/json-bounds.ts'
import { errorBody, errorBodyOf, Refusal, refuse } from '../../requests/refusal.ts'
import type { Store } from '../../requests/store.ts'
import { isUserOperation, runUserOperation } from '../../requests/users/user-operations.ts'
import type { OpenFiles } from '../../ws/client-connection.ts'
import { json, type Operation, ref } from '../openapi/openapi-parts.ts'
import type { Exchange } from '../wire/exchange.ts'

/** The size limit of a body. A request only names members and settings, so it needs far less. */
const BODY_BYTES_MAX = 16 * 1024

export interface AdminParts {
  readonly confirmAdmin?: ConfirmAdmin
  readonly checkAdmin?: CheckAdmin
  readonly service: Service
  readonly store: Store
  readonly limits: GatewayLimits
  readonly openFiles?: OpenFiles | undefined
}

export function describeAdminRoute(name: PublicName): Operation {
  const row = ADMIN_TABLE[name]
  const result = row.result === CHANGE ? ref('Change') : row.result.schema
  const answer = json(row.hasPlan ? { anyOf: [result, PLAN.schema] } : result)
  if (routeOf(name)[0] === 'GET') return { summary: row.summary, answer }
  const body = schemaOf(fieldsOf(row))
  return {
    summary: row.summary,
    body: json({ ...body, additionalProperties: false }),
    isBodyOptional: body.required.length === 0,
    answer,
    errors: ['not-found', 'compare-failed', 'unsafe', 'unsupported', 'too-large', 'disk-full'],
  }
}

export async function serveAdminRoute(
  parts: AdminParts,
  exchange: Exchange,
  name: PublicName,
): Promise<void> {
  if (routeOf(name)[0] === 'GET') return exchange.json(await askAdmin(parts, exchange, name, {}))
  const bytes = await exchange.body('the body of an admin request', BODY_BYTES_MAX)
  requireBoundedJson(bytes, parts.limits)
  exchange.json(await askAdmin(parts, exchange, name, parseBody(name, bytes)))
}

/** An empty body means no arguments. Throws a Refusal. */
export function parseBody(name: PublicName, bytes: Uint8Array): Record<string, unknown> {
  const body = bytes.length === 0 ? {} : decodeJsonObject(bytes)
  if (body === null) throw refuse('bad-request', 'the body is not JSON, or not one JSON object')
  try {
    return parseArguments(ADMIN_TABLE[name], body)
  } catch (error) {
    throw new Refusal(errorBodyOf(error))
  }
}

type Outcome = { readonly result: unknown } | { readonly error: Refusal }

/**
 * Runs an admin operation. The caller must already have been checked for the role that the
 * operation's row requires.
 */
export async function askAdmin(
  { service, store, limits, openFiles, confirmAdmin, checkAdmin }: AdminParts,
  { call, caller: known }: Pick<Exchange, 'call'> & Partial<Pick<Exchange, 'caller'>>,
  name: PublicName,
  args: Record<string, unknown>,
): Promise<unknown> {
  const row = ADMIN_TABLE[name]
  const caller: AdminCaller = {
    service: call.user?.service ?? service,
    manageUsers: (...request) =>
      isUserOperation(name)
        ? runUserOperation(store.users, call, ...request)
        : store.detached(call, (own) => runUserOperation(store.users, own, ...request)),
    openFiles: () => openFiles?.(() => known?.role ?? 'read', call.user),
    confirm: async () => (known ? confirmAdmin?.(known) : undefined),
    check: () => (known ? checkAdmin?.(known) : undefined),
  }
  // A Call can wait for only one thing at a time. An operation on users waits with this Call
  // itself, so it must not be wrapped in `call.ask`.
  if (isUserOperation(name)) return startOperation(caller, name, args).result
  const effect = row.effect === 'read' || args.dryRun ? 'read' : 'write'
  const outcome = await call.ask<Outcome>(effect, (done) => {
    const { result, cancel } = startOperation(caller, name, args)
    const timer = setTimeout(() => {
      const message = 'the leader did not answer in time'
      cancel()
      done({ error: new Refusal(errorBody('timeout', message, effect === 'write')) })
    }, row.timeoutMs ?? limits.requestTimeoutMs)
    result
      .then(
        (value) => done({ result: value ?? null }),
        (failure) => done({ error: new Refusal(errorBodyOf(failure)) }),
      )
      .finally(() => clearTimeout(timer))
    return () => {
      clearTimeout(timer)
      cancel()
    }
  })
  if ('error' in outcome) throw outcome.error
  return outcome.result
}
