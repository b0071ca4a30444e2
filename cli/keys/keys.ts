/**
 * The commands for keys, of the command line and the shell. Each prints its result and returns the
 * exit code.
 */

import pc from 'picocolors'
import { CommandError, EXIT, UsageError } from '../../base/command-error.ts'
import type {
  BytesLike,
  Consistency,
  Expected,
  KvItem,
  Step,
  WatchEvent,
} from '../../client/client.ts'
import { bytesJson, itemJson } from '../../protocol/kv/kv-json.ts'
import { KEY_BYTES_MAX } from '../../protocol/protocol.ts'
import type { ClientPlan } from '../declaration.ts'
import { tellingOutages } from '../output/outages.ts'
import type { Action, ShellClient, View, Work } from '../output/types.ts'
import { shown, wordFor } from '../output/words.ts'
import type { DeleteGuard } from '../undo/before-delete.ts'

/**
 * A write echoes a value up to this size. For a larger value it prints only the size, except with
 * --json.
 */
const ECHO_BYTES_MAX = 200
const EXAMPLES_MAX = 5
/** This many of the keys to delete are checked for one that `undo` cannot restore. */
const LOOKED_AT_MAX = 200
const NEWLINE = Uint8Array.of(10)
const TAB = Uint8Array.of(9)

interface ReadArguments {
  /** Default: linearizable. */
  readonly consistency?: Consistency | undefined
}

type Written = Pick<KvItem, 'key' | 'value' | 'revision'>

export interface WriteArguments {
  readonly key: BytesLike
  /**
   * The value to write, or the amount of an increment. Empty if the command was given none, as with
   * `del`.
   */
  readonly value: BytesLike
  readonly lease?: number | undefined
  readonly ttlMs?: number | undefined
  /** In the shell: print the plan, and change nothing. */
  readonly isDryRun?: boolean
  /** Delete all keys that begin with `key`. */
  readonly isPrefix?: boolean
  readonly isWithoutPoint?: boolean
}

export const put: Action<WriteArguments> = async (client, { key, value, lease, ttlMs }, view) => {
  if (lease !== undefined && ttlMs !== undefined) {
    throw new UsageError('--lease and --ttl exclude each other')
  }
  const { revision } = await client.put(key, value, { lease, ttlMs, signal: view.signal })
  return written(view, { key: encodeUtf8(key), value: encodeUtf8(value), revision })
}

export const append: Action<WriteArguments> = async (client, { key, value }, view) => {
  const { revision } = await client.append(key, value, { signal: view.signal })
  const name = shown(encodeUtf8(key))
  if (view.json) await view.print(jsonLine({ ...bytesJson('key', encodeUtf8(key)), revision }))
  else if (view.isShell) await view.print(success(view, `Appended to "${name}"`))
  else await view.print(`OK ${name}  (revision ${revision})\n`)
  return EXIT.ok
}

export const increment: Action<WriteArguments> = async (client, { key, value: by }, view) => {
  const step = by.length === 0 ? '1' : shown(encodeUtf8(by), 'layout').trim()
  if (!/^[-+]?\d+$/.test(step))
    throw new UsageError(`the increment must be a whole number, not ${wordFor(encodeUtf8(step))}`)
  const { revision, value } = await client.increment(key, Number(step), { signal: view.signal })
  return written(view, { key: encodeUtf8(key), value: encodeUtf8(String(value)), revision })
}

export type GetArguments = ReadArguments & {
  readonly atRevision?: number | undefined
  readonly key: BytesLike
}

export const get: Action<GetArguments> = async (client, { key, ...options }, view) => {
  const item = await client.getItem(key, { signal: view.signal, ...options })
  if (item === null)
    throw new CommandError('not-found', `there is no key ${wordFor(encodeUtf8(key))}`)
  if (view.json) await view.print(jsonLine(itemJson(item)))
  else if (view.isTerminal) await view.print(`${shown(item.value, 'layout')}\n`)
  // To a pipe or file, the command line writes the exact bytes of the value, and the shell adds a
  // newline.
  else await view.print(view.isShell ? Buffer.concat([item.value, NEWLINE]) : item.value)
  return EXIT.ok
}

export const ttl: Action<GetArguments> = async (client, { key, consistency }, view) => {
  const leftMs = await client.ttl(key, { signal: view.signal, consistency })
  if (leftMs === null)
    throw new CommandError('not-found', `there is no key ${wordFor(encodeUtf8(key))}`)
  const remainingMs = Number.isFinite(leftMs) ? leftMs : null
  if (view.json) await view.print(jsonLine({ ...bytesJson('key', encodeUtf8(key)), remainingMs }))
  else await view.print(`${remainingMs ?? 'never'}\n`)
  return EXIT.ok
}

export const del: Action<WriteArguments> = async (client, given, view) => {
  const { key, isPrefix } = given
  if (isPrefix) return deletePrefix(client, given, view)
  const { deleted, revision } = await client.delete(key, { signal: view.signal })
  const name = shown(encodeUtf8(key))
  if (view.json)
    await view.print(jsonLine({ ...bytesJson('key', encodeUtf8(key)), deleted, revision }))
  else if (!view.isShell) await view.print(`OK ${deleted ? 1 : 0}\n`)
  else await view.print(deleted ? success(view, `Deleted "${name}"`) : `There was no "${name}"\n`)
  return EXIT.ok
}

export async function planDeletion(
  client: ShellClient,
  { key, isPrefix, isWithoutPoint }: WriteArguments,
  view: View,
): Promise<ClientPlan> {
  const name = wordFor(encodeUtf8(key))
  if (!isPrefix) {
    const deleted = (await client.getItem(key)) !== null
    const what = [deleted ? `This deletes the key ${name}.` : `There is no key ${name}.`]
    return { what, value: { deleted }, isMinor: true }
  }
  checkPrefix(key)
  const examples: string[] = []
  const first: KvItem[] = []
  // Imported lazily, so that the commands that need no plan start faster.
  const planned = new (await import('../../backup/undo/planned.ts')).PlannedVersions()
  const isCovered = await coveredBy(client, key, view)
  for await (const item of client.listBytes(key, { keysOnly: true })) {
    if (!isCovered(item)) continue
    planned.set(item.key, item.revision)
    if (first.length < LOOKED_AT_MAX) first.push(item)
    if (planned.size <= EXAMPLES_MAX) examples.push(`  ${wordFor(item.key)}`)
  }
  const deleted = planned.size
  if (deleted > EXAMPLES_MAX) examples.push(`  and ${deleted - EXAMPLES_MAX} more`)
  const guard = deleted === 0 ? null : await guardOf({ key, isWithoutPoint }, first)
  const what = [
    `This deletes ${deleted} ${deleted === 1 ? 'key' : 'keys'} with the prefix ${name}`,
    ...examples,
    ...(guard ? [await guard.preview(client, view)] : []),
  ]
  const isPlanned = (item: KvItem): boolean => planned.versionOf(item.key) === item.revision
  const remove = async (): Promise<number> =>
    printOutcome(await deleteAdmitted(client, key, isPlanned, view), view)
  const run: Work = () => guard?.run(client, view, remove) ?? remove()
  return { what, value: { deleted }, isMinor: deleted === 0, run }
}

/** Each takes a comparison and a step of a transaction. */
const DELETED_TOGETHER = 32

interface Deleted {
  readonly deleted: number
  readonly revision: number
  /** The keys that were written too late. */
  readonly kept: readonly Uint8Array[]
}

/**
 * Deletes only the keys that the user has confirmed, or that the restore point holds. A range
 * delete would also remove those that were written since.
 */
async function deleteAdmitted(
  client: ShellClient,
  prefix: BytesLike,
  isAdmitted: (item: KvItem) => boolean,
  view: View,
): Promise<Deleted> {
  const { signal } = view
  const isCovered = await coveredBy(client, prefix, view)
  const result = { deleted: 0, revision: 0, kept: [] as Uint8Array[] }
  const remove = async ({ key, revision, lease }: KvItem): Promise<void> => {
    // A key with a lease may be a lock's claim. `delete` fails on a claim, whereas `deleteRange`
    // skips it, so such a key is deleted as a range of one key.
    const step: Step =
      lease > 0 && key.length < KEY_BYTES_MAX
        ? ['deleteRange', { from: key, to: Buffer.concat([key, Uint8Array.of(0)]) }]
        : ['delete', key]
    const outcome = await client.txn(
      {
        if: [[key, 'revision', '=', revision]],
        do: [step],
        else: [['get', key]],
      },
      { signal },
    )
    if (outcome.succeeded) result.deleted += Number(outcome.revision > 0)
    else if (outcome.results[0] !== null) result.kept.push(key)
    result.revision = Math.max(result.revision, outcome.revision)
  }
  const removeTogether = async (items: readonly KvItem[]): Promise<void> => {
    const conditions = items.map(({ key, revision }) => [key, 'revision', '=', revision] as const)
    const steps = items.map(({ key }) => ['delete', key] as const)
    const outcome = await client
      .txn({ if: conditions, do: steps }, { signal })
      // The node may have a low --max-steps.
      .catch((error) => (error?.code === 'too-large' ? null : Promise.reject(error)))
    if (!outcome?.succeeded) return void (await Promise.all(items.map(remove)))
    result.deleted += items.length
    result.revision = Math.max(result.revision, outcome.revision)
  }
  // This never applies. It makes the node refuse the whole range before a part of it is deleted.
  await client.txn(
    { if: [[prefix, 'version', '<', 0]], do: [['deleteRange', { prefix }]] },
    { signal },
  )
  for (let after: Uint8Array | undefined, hasMore = true; hasMore;) {
    const { items, more } = await client.listBytes(prefix, { keysOnly: true, after, signal })
    const {
      late = [],
      leased = [],
      plain = [],
    } = Object.groupBy(items.filter(isCovered), (item) =>
      !isAdmitted(item) ? 'late' : item.lease > 0 ? 'leased' : 'plain',
    )
    result.kept.push(...late.map(({ key }) => key))
    const removals = leased.map(remove)
    while (plain.length > 0) removals.push(removeTogether(plain.splice(0, DELETED_TOGETHER)))
    await Promise.all(removals)
    ;[after, hasMore] = [items.at(-1)?.key, more]
  }
  return result
}

/** Refuses an empty prefix, so that an unset variable in a script does not delete every key. */
function checkPrefix(prefix: BytesLike): void {
  if (prefix.length === 0)
    throw new UsageError('--prefix needs a prefix that is not empty, or it would delete every key')
}

type DeletedKeys = Pick<WriteArguments, 'key'> & {
  readonly isWithoutPoint?: boolean | undefined
  /** Whether the prefix also covers keys that are not deleted. */
  readonly isWider?: boolean
}

const coveredBy: typeof import('../undo/before-delete.ts').coveredBy = async (...given) =>
  (await import('../undo/before-delete.ts')).coveredBy(...given)

/**
 * Creates the guard that takes a restore point before a delete. Its module is imported lazily, so
 * that the other commands start faster.
 */
async function guardOf(
  { key, isWithoutPoint, isWider = false }: DeletedKeys,
  items: readonly KvItem[],
): Promise<DeleteGuard> {
  const { DeleteGuard, keysUnder } = await import('../undo/before-delete.ts')
  return new DeleteGuard({ ...keysUnder(key, items), isWider }, isWithoutPoint)
}

/**
 * Runs `remove` for an unconfirmed delete, as in a script. It takes a restore point first, unless
 * no key has the prefix. `remove` gets a revision up to which that point holds all keys, or null.
 */
export async function afterPoint<T>(
  client: ShellClient,
  deletion: DeletedKeys,
  view: View,
  remove: (held: number | null) => Promise<T>,
): Promise<T> {
  const page = await client
    // With a bound, the page names its revision.
    .listBytes(deletion.key, {
      keysOnly: true,
      from: deletion.key,
      limit: LOOKED_AT_MAX,
      signal: view.signal,
    })
    // Go on without the list if the user may write these keys, but not read them.
    .catch((error) => (error?.code === 'unauthorised' ? null : Promise.reject(error)))
  const held = page?.revision ?? null
  if (page?.items.length === 0) return remove(held)
  const items = deletion.isWider
    ? []
    : page?.items.filter(await coveredBy(client, deletion.key, view))
  const guard = await guardOf(deletion, items ?? [])
  return guard.run(client, view, (hasPoint) => remove(hasPoint ? held : null))
}

const deletePrefix: Action<WriteArguments> = async (client, given, view) => {
  const prefix = given.key
  checkPrefix(prefix)
  const outcome = await afterPoint(client, given, view, async (held) => {
    if (held !== null) return deleteAdmitted(client, prefix, (item) => item.revision <= held, view)
    return { ...(await client.deleteRange({ prefix }, { signal: view.signal })), kept: [] }
  })
  return printOutcome(outcome, view)
}

async function printOutcome({ kept, ...result }: Deleted, view: View): Promise<number> {
  const changed = new (await import('../../backup/undo/planned.ts')).PlannedVersions()
  for (const key of kept) changed.keep(key)
  await printDeleted({ ...result, ...changed.json }, view)
  for (const line of changed.lines) view.remark(line)
  return EXIT.ok
}

function printDeleted(
  result: { readonly deleted: number; readonly revision: number },
  view: View,
): Promise<void> {
  if (view.json) return view.print(jsonLine(result))
  const { deleted } = result
  return view.print(view.isShell ? success(view, `Deleted ${deleted} keys`) : `OK ${deleted}\n`)
}

/** What `cas` compares and writes. */
export interface CasValues {
  readonly key: BytesLike
  readonly expected: Expected
  readonly value: string
}

/**
 * Compare-and-set. If the comparison fails, it writes nothing and throws `compare-failed` (exit
 * code 3).
 */
export const cas: Action<CasValues> = async (client, { key, expected, value }, view) => {
  const { succeeded, revision } = await client.cas(key, expected, value, { signal: view.signal })
  if (succeeded) return written(view, { key: encodeUtf8(key), value: encodeUtf8(value), revision })
  const now = revision === 0 ? 'does not exist' : `is at revision ${revision}`
  throw new CommandError(
    'compare-failed',
    `the comparison failed, nothing was written: ${wordFor(encodeUtf8(key))} ${now}`,
  )
}

export interface WatchArguments {
  readonly prefix: BytesLike
  /**
   * The first revision to report, or a cursor: the position of a change, after which the watch
   * resumes. Null starts at the next change.
   */
  readonly from: number | string | null
  readonly hasCursors: boolean
  /**
   * The number of changes after which the watch ends. With null it runs until it is interrupted.
   */
  readonly limit: number | null
}

/** Prints one line for each change. */
export const watch: Action<WatchArguments> = async (
  client,
  { prefix, from, limit, hasCursors },
  view,
) => {
  let left = limit ?? Number.POSITIVE_INFINITY
  try {
    await tellingOutages(client, view, async () => {
      for await (const event of client.watch(prefix, { from: from ?? 0, signal: view.signal })) {
        await view.print(changeLine(event, hasCursors, view))
        if (--left === 0) break
      }
    })
  } catch (error) {
    // Ctrl-C is how a watch ends.
    if (view.signal?.aborted !== true) throw error
  }
  return EXIT.ok
}

function changeLine(event: WatchEvent, hasCursor: boolean, { json }: View): string {
  const { type, key, value, revision, cursor } = event
  if (json) return jsonLine({ type, ...itemJson(event), ...(hasCursor ? { cursor } : {}) })
  const change = type === 'put' ? `${shown(key)} = ${shown(value)}` : shown(key)
  return `${type} ${change}  (revision ${revision}${hasCursor ? `, cursor ${cursor}` : ''})\n`
}

/** `key<TAB>value` for each item. */
export function linesOf(items: readonly KvItem[], { isTerminal }: View): string | Uint8Array {
  if (isTerminal) return items.map(({ key, value }) => `${shown(key)}\t${shown(value)}\n`).join('')
  return Buffer.concat(items.flatMap(({ key, value }) => [key, TAB, value, NEWLINE]))
}

async function written(view: View, item: Written): Promise<number> {
  const key = shown(item.key)
  const isLarge = item.value.length > ECHO_BYTES_MAX
  const value = isLarge ? `<${item.value.length} bytes>` : shown(item.value)
  const quoted = isLarge ? value : `"${value}"`
  if (view.json) await view.print(jsonLine(itemJson(item)))
  else if (view.isShell) await view.print(success(view, `Set "${key}" to: ${quoted}`))
  else await view.print(`OK ${key} = ${value}  (revision ${item.revision})\n`)
  return EXIT.ok
}

export function success({ color }: View, what: string): string {
  return `${pc.createColors(color).green('Success!')} ${what}\n`
}

export function jsonLine(value: unknown): string {
  return `${JSON.stringify(value)}\n`
}

function encodeUtf8(value: BytesLike): Uint8Array {
  return typeof value === 'string' ? new TextEncoder().encode(value) : value
}
