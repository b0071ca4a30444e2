/** The `list` command, for the command line and the shell. */

import pc from 'picocolors'
import { EXIT } from '../../base/command-error.ts'
import type { Consistency, KvItem, ListOptions } from '../../client/client.ts'
import { bytesJson, itemJson } from '../../protocol/kv/kv-json.ts'
import { VolumeFinder } from '../../protocol/volume-records.ts'
import { volumeKeyOf, volumePrefixOf } from '../../protocol/volumes.ts'
import type { Action, ShellClient, View } from '../output/types.ts'
import { shown, wordFor } from '../output/words.ts'
import { jsonLine, linesOf } from './keys.ts'
import { withBases } from './with-bases.ts'

/** The number of keys fetched per request. */
const PAGE = 1000
/** The default limit when the shell prints a table on a terminal. */
const LIMIT_ON_TERMINAL = 100
const NEWLINE = Uint8Array.of(10)
/**
 * The prefixes of the internal keys, in which locks, elections, `once`, schedules and deployed
 * functions keep their records.
 */
const INTERNAL_PREFIXES = ['election/', 'functions/', 'lock/', 'once/', 'schedule/']

export interface ListArguments extends Pick<ListOptions, 'from' | 'to' | 'atRevision'> {
  readonly prefix: Uint8Array
  readonly limit: number | null
  readonly keysOnly: boolean
  /**
   * Whether a list without a prefix includes the internal keys. A list with a prefix never hides a
   * key.
   */
  readonly all: boolean
  /** Default: linearizable. */
  readonly consistency?: Consistency | undefined
}

/**
 * Lists page by page, so that plain output uses bounded memory. Each page is consistent, but pages
 * may be from different revisions.
 */
export const list: Action<ListArguments> = async (client, given, view) => {
  const { keysOnly } = given
  const isTable = view.isShell && view.isTerminal && !view.json && !keysOnly
  const limit = given.limit ?? (isTable ? LIMIT_ON_TERMINAL : null)
  const kept: KvItem[] = []
  const { more, hidden } = await eachPage(client, { ...given, limit }, view, async (items) => {
    if (view.json || isTable) kept.push(...items)
    else await view.print(keysOnly ? keyLines(items, view) : linesOf(items, view))
  })
  if (view.json) {
    const items = kept.map((item) => (keysOnly ? keyJson(item) : itemJson(item)))
    await view.print(jsonLine({ items, more, ...(hidden.length > 0 && { hidden }) }))
    return EXIT.ok
  }
  if (isTable) await view.print(await itemTable(view, kept, { prefix: given.prefix, more }))
  if (hidden.length > 0)
    view.remark(`Keys under ${hidden.join(', ')} are hidden; --all shows them.`)
  return EXIT.ok
}

/**
 * Passes each page to `take`. The result's `hidden` lists the internal prefixes whose keys were
 * left out.
 */
async function eachPage(
  client: ShellClient,
  { prefix, limit, all, ...options }: ListArguments,
  { signal }: View,
  take: (items: readonly KvItem[]) => Promise<void>,
): Promise<{ more: boolean; hidden: string[] }> {
  const mayHide = !all && prefix.length === 0
  const volumes = new VolumeFinder()
  const hiddenUnder = ({ key, value }: KvItem): string | undefined => {
    if (!mayHide) return undefined
    const volume = volumes.take({ key, value })
    if (volume !== null && volumeKeyOf(key)?.role === 'log') return volumePrefixOf(volume)
    return INTERNAL_PREFIXES.find(
      (one) => String.fromCharCode(...key.subarray(0, one.length)) === one,
    )
  }
  const hidden = new Set<string>()
  let left = limit ?? Number.POSITIVE_INFINITY
  for (let after: Uint8Array | undefined; ;) {
    const page = { ...options, limit: Math.min(PAGE, left), after, signal }
    const { items, more } = await client.listBytes(prefix, page)
    const { keysOnly, atRevision, consistency } = options
    const known =
      keysOnly && mayHide
        ? await withBases(client, items, { atRevision, consistency, signal })
        : items
    const visible: KvItem[] = []
    for (const item of known) {
      const under = hiddenUnder(item)
      if (under === undefined) visible.push(item)
      else hidden.add(under)
    }
    await take(visible)
    left -= visible.length
    const last = items.at(-1)
    if (!more || left <= 0 || last === undefined) return { more, hidden: [...hidden] }
    after = behind(last.key, hiddenUnder(last))
  }
}

/**
 * Returns the key after which the next page starts. It skips the rest of a hidden prefix by
 * appending 0xff, which UTF-8 never contains.
 */
function behind(key: Uint8Array, hiddenPrefix: string | undefined): Uint8Array {
  if (hiddenPrefix === undefined || key[hiddenPrefix.length] === 0xff) return key
  return Uint8Array.of(...key.subarray(0, hiddenPrefix.length), 0xff)
}

function keyJson({ key, revision }: KvItem): object {
  return { ...bytesJson('key', key), revision }
}

function keyLines(items: readonly KvItem[], { isTerminal }: View): string | Uint8Array {
  if (isTerminal) return items.map(({ key }) => `${shown(key)}\n`).join('')
  return Buffer.concat(items.flatMap(({ key }) => [key, NEWLINE]))
}

async function itemTable(
  view: View,
  items: readonly KvItem[],
  { prefix, more }: { readonly prefix: Uint8Array; readonly more: boolean },
): Promise<string> {
  if (items.length === 0) {
    return prefix.length === 0 ? 'There are no keys.\n' : `No key begins with ${wordFor(prefix)}.\n`
  }
  const rows = items.map(({ key, value, revision }) => [
    wordFor(key),
    shown(value),
    String(revision),
  ])
  // Imported lazily, so that the command line starts without loading the table package.
  const { tableText } = await import('../output/tables.ts')
  const table = tableText(view, ['KEY', 'VALUE', 'REVISION'], rows)
  const { dim } = pc.createColors(view.color)
  return more ? `${table}${dim('There are more; LIMIT n shows up to n of them.')}\n` : table
}
