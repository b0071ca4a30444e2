/** Sends any operation of the table in protocol/admin/, with the types of its row. */
import { checkFields } from '../../base/options/check.ts'
import { badRequest, parseArguments, withDefaults } from '../../protocol/admin/arguments.ts'
import type { Plan } from '../../protocol/admin/row.ts'
import {
  ADMIN_TABLE,
  type ArgumentsOf,
  DRY_RUN_PREFIX,
  type DryRunName,
  type FileRequests,
  type OperationName,
  type PlannedName,
  PUBLIC_NAMES,
  type PublicName,
  type ResultOf,
} from '../../protocol/admin/table.ts'
import type { Loss, NodeStatus } from '../../protocol/status.ts'
import type { CallOptions } from '../connection/call.ts'
import { askFiles, type FileConnection } from '../file-requests.ts'
import { repeatedly, withoutDoubt } from '../files/requests.ts'
import { CALL } from '../options/methods.ts'

/** A `Client`, or an embedded node. */
export interface Administered {
  /** As `Client.admin`. */
  admin(name: string, args: unknown, options: CallOptions): Promise<unknown>
  /** As `Client.status`. */
  status(options?: CallOptions): Promise<NodeStatus>
}

type DryRunOf<Name extends OperationName> = Name extends PlannedName
  ? Plan
  : ResultOf<Name> & { readonly losses: readonly Loss[] }

/** Sends one admin operation. After a lost connection it is sent again only if it is read-only. */
export function callAdmin<Name extends OperationName>(
  client: FileConnection,
  name: Name,
  args: ArgumentsOf<Name>,
  given: CallOptions = {},
): Promise<ResultOf<Name>> {
  const row = ADMIN_TABLE[name]
  const timeoutMs = given.timeoutMs ?? row.timeoutMs
  const options = { signal: given.signal, ...(timeoutMs !== undefined && { timeoutMs }) }
  const filled = withDefaults(row, args)
  const type = row.filesType as keyof FileRequests | undefined
  const send = async (): Promise<unknown> =>
    type
      ? (await askFiles(client, type, filled, options)).head
      : client.admin(name, filled, options)
  return (row.effect === 'read' ? asRead(send, options) : send()) as Promise<ResultOf<Name>>
}

/** Asks the node what an operation would do and lose, and changes nothing. */
export async function dryRun<Name extends DryRunName>(
  client: Administered,
  name: Name,
  given: ArgumentsOf<Name>,
  options: CallOptions = {},
): Promise<DryRunOf<Name>> {
  const args = { ...given, dryRun: true }
  const wireName = ADMIN_TABLE[name].hasPlan ? DRY_RUN_PREFIX + name : name
  return asRead(() => client.admin(wireName, args, options), options) as Promise<DryRunOf<Name>>
}

function asRead<T>(send: () => Promise<T>, options: CallOptions): Promise<T> {
  return repeatedly(send, options).catch((error) => Promise.reject(withoutDoubt(error)))
}

/**
 * Runs an [admin operation](admin.md), such as `buckets.create`, with the arguments and the result
 * of its HTTP route. With `dryRun: true` it changes nothing, and returns the `losses`.
 */
export async function administer<Name extends PublicName, IsDry extends boolean = false>(
  client: Administered,
  name: Name,
  args?: ArgumentsOf<Name> & { readonly dryRun?: IsDry },
  options: CallOptions = {},
): Promise<IsDry extends true ? DryRunOf<Name> : ResultOf<Name>> {
  if ('dryRun' in Object(options))
    throw badRequest('"dryRun" must be among the arguments, but is among the options')
  checkFields('administer', options, CALL)
  if (!PUBLIC_NAMES.includes(name))
    throw badRequest(
      `the operation must be one of ${PUBLIC_NAMES.join(', ')}, but is ${JSON.stringify(name)}`,
    )
  const { dryRun: isDryRun, ...checked } = parseArguments(ADMIN_TABLE[name], args ?? {})
  const call = { signal: options.signal, timeoutMs: options.timeoutMs }
  if (isDryRun) return dryRun(client, name as DryRunName, checked as never, call) as never
  return callAdmin(client, name, checked as never, call) as never
}
