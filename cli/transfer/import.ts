/**
 * `raft-p2p import [file]`: reads its input twice, first to check all of it, then to put the keys.
 */

import { ABSENT, PlannedVersions } from '../../backup/undo/planned.ts'
import { appKeyTest } from '../../backup/user-keys.ts'
import { hintIn } from '../../base/command-error.ts'
import { advice, messageIn } from '../../base/pure/advice.ts'
import type { Client } from '../../client/client.ts'
import {
  CommandError,
  EXIT,
  failureOf,
  type Invocation,
  markDone,
  type Run,
  report,
  textFlag,
  warn,
} from '../command.ts'
import { withClient } from '../connect/with-client.ts'
import { mayProceed, needsPlan } from '../output/confirm.ts'
import { type Advance, withProgress } from '../output/progress.ts'
import { keysIn, type NumberedKey } from './key-file.ts'
import { importPlan, keysText } from './texts.ts'
import { openTwice, type TwiceRead } from './twice-read.ts'

/** The puts of one batch are in flight together. A batch ends when it reaches either limit. */
const BATCH = { keys: 1000, bytes: 4 * 1024 * 1024 }

export const importKeys: Run = async (invocation) => {
  if ((textFlag(invocation, 'namespace') ?? textFlag(invocation, 'binding')) !== null)
    return (await import('./kv-bulk.ts')).importBulk(invocation)
  const [file = '-'] = invocation.args
  const input = openTwice(invocation.io, file)
  // Connects before reading the input, so that a wrong address or token does not waste a long
  // stream that cannot be read again.
  return withClient(invocation, 'write', async (client) => {
    const planned = needsPlan(invocation) ? new PlannedVersions() : null
    const { total, existing, ofApps } = await check(invocation, input, client, planned)
    if (ofApps > 0)
      warn(
        invocation.io,
        `left out: ${keysText(ofApps)} of apps, under functions/. Deploy each app, or bring it back with \`undo app\``,
      )
    if (planned && !(await mayProceed(invocation, importPlan(file, total, existing))))
      return EXIT.ok
    const task = { label: 'importing', unit: 'keys', total } as const
    const keys = await withProgress(invocation, task, (advance) =>
      putAll(invocation, client, input, planned, advance),
    )
    return report(invocation, { file, keys, ...planned?.json }, [
      `OK ${file}  (${keysText(keys)})`,
      ...(planned?.lines ?? []),
    ])
  })
}

/**
 * Validates the whole input. Returns the number of keys. With `planned` it also counts the keys
 * that exist, and notes their revisions there.
 */
function check(
  invocation: Invocation,
  input: TwiceRead,
  client: Client,
  planned: PlannedVersions | null,
) {
  const task = { label: 'checking', unit: 'bytes', total: input.sizeBytes } as const
  return withProgress(invocation, task, async (advance) => {
    let total = 0
    let existing = 0
    let ofApps = 0
    try {
      const keys = keysIn(input.first(advance), input.name)
      for await (const batch of batchesOf(keys, () => ofApps++)) {
        total += batch.length
        if (planned === null) continue
        const note = async ({ key }: NumberedKey): Promise<void> => {
          const item = await client.getItem(key)
          planned.set(key, item?.revision ?? ABSENT)
          if (item !== null) existing++
        }
        await Promise.all(batch.map(note))
      }
    } catch (error) {
      const { code, message, hint } = failureOf(error)
      throw new CommandError(
        code,
        `${message}. Nothing was imported`,
        /"(base64|expiration|expiration_ttl|metadata)"/.test(message)
          ? "For wrangler's KV bulk file, add --namespace ID or --binding NAME"
          : hint,
      )
    }
    return { total, existing, ofApps }
  })
}

/** Returns how many keys were put. Throws after the first batch with a failure. */
async function putAll(
  invocation: Invocation,
  client: Client,
  input: TwiceRead,
  planned: PlannedVersions | null,
  advance: Advance,
): Promise<number> {
  let done = 0
  for await (const batch of batchesOf(keysIn(input.again(), input.name))) {
    const ends = await Promise.allSettled(batch.map((one) => put(client, one, planned)))
    done += ends.filter((end) => end.status === 'fulfilled' && end.value).length
    for (const [at, end] of ends.entries()) {
      if (end.status === 'fulfilled') continue
      const { code, retriable, maybeApplied } = failureOf(end.reason)
      const hint = hintIn(end.reason)
      if (done > 0) markDone(invocation, 'a part of the import')
      const state = `${done} keys are imported, among them all before this line. It is safe to import again`
      const what = advice`${input.name}, line ${batch[at]?.line}: ${messageIn(end.reason)}`
      const error = new CommandError(code, what, hint === null ? state : advice`${state}\n${hint}`)
      throw Object.assign(error, { retriable, maybeApplied })
    }
    advance(batch.length)
  }
  return done
}

/**
 * Puts one key. Returns false, without writing, if the key has changed since the user confirmed the
 * plan.
 */
async function put(
  client: Client,
  { key, value, mediaType, ttlMs }: NumberedKey,
  planned: PlannedVersions | null,
): Promise<boolean> {
  const options = { mediaType, ttlMs: ttlMs || undefined }
  if (planned === null) return client.put(key, value, options).then(() => true)
  const { succeeded, revision } = await client.txn({
    if: [[key, 'revision', '=', planned.versionOf(key) ?? ABSENT]],
    do: [['put', key, value, options]],
  })
  // Record the new revision, because a later line may put the same key again.
  if (succeeded) planned.set(key, revision)
  else planned.keep(key)
  return succeeded
}

/**
 * No batch has a key twice: a retry may reorder its puts, and the last line of a key must win. The
 * keys of apps are left out, because they would replace an app by one whose files may be gone.
 */
async function* batchesOf(
  keys: AsyncIterable<NumberedKey>,
  onAppKey = (): unknown => null,
): AsyncGenerator<readonly NumberedKey[]> {
  const isOfApps = appKeyTest()
  let batch = new Map<string, NumberedKey>()
  let bytes = 0
  for await (const one of keys) {
    if (isOfApps(one)) {
      onAppKey()
      continue
    }
    const name = Buffer.from(one.key).toString('latin1')
    if (batch.has(name) || batch.size === BATCH.keys || bytes >= BATCH.bytes) {
      yield [...batch.values()]
      batch = new Map()
      bytes = 0
    }
    batch.set(name, one)
    bytes += one.key.length + one.value.length
  }
  yield [...batch.values()]
}
