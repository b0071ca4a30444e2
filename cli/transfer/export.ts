/**
 * `raft-p2p export [file]`: the keys as JSON Lines, page by page, so that memory use does not grow
 * with the store.
 */

import { fstatSync } from 'node:fs'
import { encodeKeyLine, type KeyLine, keyLineOf, Tally } from '../../backup/export/key-lines.ts'
import { appKeyTest, isLasting } from '../../backup/user-keys.ts'
import { advice, onCluster } from '../../base/pure/advice.ts'
import type { Client, KvItem } from '../../client/client.ts'
import { isInRange } from '../../protocol/kv/keys.ts'
import { APP_KEYS } from '../../protocol/own-keys.ts'
import { VolumeFinder } from '../../protocol/volume-records.ts'
import { volumePrefixOf } from '../../protocol/volumes.ts'
import {
  CommandError,
  type Invocation,
  type Run,
  switchFlag,
  textFlag,
  UsageError,
  warn,
} from '../command.ts'
import { withClient } from '../connect/with-client.ts'
import { isStdout, reportOutput, type Write, withOutput } from '../output/output-file.ts'
import { type Advance, withProgress } from '../output/progress.ts'
import { keysText } from './texts.ts'

type Pages = AsyncIterable<readonly KvItem[]>

/** Maps each flag to the flag that it requires. */
const NEEDED = {
  secrets: 'all',
  from: 'all',
  at: 'from',
  'key-file': 'from',
  'no-encryption': 'from',
}

export const exportData: Run = async (invocation) => {
  const has = (flag: string): boolean =>
    switchFlag(invocation, flag) || textFlag(invocation, flag) !== null
  for (const [flag, needed] of Object.entries(NEEDED))
    if (has(flag) && !has(needed))
      throw new UsageError(`--${flag} needs --${needed}, which is not given`)
  if (!has('all')) return exportKeys(invocation)
  const narrowing = ['prefix', 'inconsistent'].find(has)
  if (narrowing)
    throw new UsageError(
      `--all exports everything as of one instant, so it takes no --${narrowing}`,
    )
  return (await import('./export-all.ts')).exportEverything(invocation)
}

const exportKeys: Run = async (invocation) => {
  const [file = '-'] = invocation.args
  const result = await withOutput(invocation, file, (write) =>
    withClient(invocation, 'read', (client) => exportWith(invocation, client, file, write)),
  )
  const { keys, leased, ofApps = 0, revision, volumes = [] } = result
  if (volumes.length > 0)
    warn(
      invocation.io,
      `the keys of volumes are left out, because only \`export --all\` can export a volume: ${volumes.join(', ')}`,
    )
  const facts = [keysText(keys), ...(revision === null ? [] : [`revision ${revision}`])]
  const others = [
    ...(leased > 0 ? [`${keysText(leased)} of leases or locks`] : []),
    ...(ofApps > 0 ? [`${keysText(ofApps)} of apps`] : []),
  ]
  const left = others.length > 0 ? `; left out: ${others.join(', ')}` : ''
  return reportOutput(invocation, file, { file, ...result }, [
    `OK ${file}  (${facts.join(', ')}${left})`,
  ])
}

async function exportWith(invocation: Invocation, client: Client, file: string, write: Write) {
  const prefix = Buffer.from(textFlag(invocation, 'prefix') ?? '')
  const { revision, pages } = switchFlag(invocation, 'inconsistent')
    ? { revision: null, pages: livePages(client, prefix) }
    : await client.consistentList(prefix)
  // The log time is needed to turn expiry times into remaining TTLs. A node that does not report it
  // has no keys with a TTL.
  const { keys = null, logTimeMs = 0, volumes = [] } = await client.status()
  // A prefix inside a volume may leave out the base, by which the volume is otherwise found.
  const finder = new VolumeFinder()
  for (const { name } of volumes)
    if (`${prefix}`.startsWith(volumePrefixOf(name))) finder.names.add(name)
  const copy = (advance: Advance) =>
    writeLines({
      pages,
      finder,
      hasApps: isInRange(prefix, APP_KEYS),
      logTimeMs,
      write,
      advance,
    }).catch(explain)
  // There is no progress bar when the keys go to a pipe or a terminal, because they could mix with
  // the bar on the screen.
  const hasBar = !isStdout(file) || fstatSync(1).isFile()
  const task = { label: 'exporting', unit: 'keys', total: prefix.length > 0 ? null : keys } as const
  return { ...(await (hasBar ? withProgress(invocation, task, copy) : copy(() => {}))), revision }
}

async function* livePages(client: Client, prefix: Uint8Array): Pages {
  for (let after: Uint8Array | undefined; ;) {
    const { items, more } = await client.listBytes(prefix, { after })
    yield items
    if (!more) return
    after = items.at(-1)?.key
  }
}

async function writeLines(parts: {
  readonly pages: Pages
  readonly finder: VolumeFinder
  /** Whether the prefix asks for the keys of apps. */
  readonly hasApps: boolean
  readonly logTimeMs: number
  readonly write: Write
  readonly advance: Advance
}): Promise<{ keys: number; leased: number; ofApps?: number; volumes?: string[] }> {
  const { pages, finder, hasApps, logTimeMs, advance } = parts
  const write = (lines: readonly KeyLine[]) =>
    parts.write(Buffer.from(lines.map((line) => `${encodeKeyLine(line)}\n`).join('')))
  const tally = new Tally()
  let leased = 0
  let ofApps = 0
  const isOfApps = appKeyTest()
  await write([{ kind: 'header' }])
  for await (const items of pages) {
    // Keys attached to a client's lease are left out: imported without the lease, they would never
    // expire.
    const lasting = items.filter(isLasting)
    const wanted = hasApps ? lasting : lasting.filter((item) => !isOfApps(item))
    ofApps += lasting.length - wanted.length
    // An import of a volume's keys would replace its base by one whose files are gone.
    const own = wanted.filter((item) => finder.take(item) === null)
    const lines = own.map((item) => keyLineOf(item, logTimeMs))
    for (const line of lines) tally.add(line)
    leased += items.length - lasting.length
    await write(lines)
    advance(items.length)
  }
  const trailer = tally.finish()
  await write([{ kind: 'trailer', ...trailer }])
  const volumes = [...finder.names]
  return {
    keys: trailer.count,
    leased,
    ...(ofApps > 0 && { ofApps }),
    ...(volumes.length > 0 && { volumes }),
  }
}

function explain(error: unknown): never {
  if ((error as { readonly code?: unknown }).code !== 'compacted') throw error
  throw new CommandError(
    'compacted',
    'the keys change faster than the export reads them, and the watch history has overflowed',
    advice`Export into a local file, raise the limit with ${onCluster('config set history-size=BYTES')}, or add --inconsistent`,
  )
}
