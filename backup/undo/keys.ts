/** Brings keys back by ordinary writes, so revisions only rise and watches see each change. */

import { persistently } from '../../client/admin/cluster-calls.ts'
import type { Step } from '../../client/client.ts'
import { itemBytes } from '../../node/state/kv/key-operations.ts'
import { equalBytes } from '../../protocol/bytes.ts'
import { deadlineOf, KEY_TTL_MS_MAX } from '../../protocol/kv/expiry.ts'
import type { KvItem } from '../../protocol/protocol.ts'
import { VolumeFinder } from '../../protocol/volume-records.ts'
import { isLasting, isSpared } from '../user-keys.ts'
import { below, merged, type Pass } from './differences.ts'
import { ABSENT } from './planned.ts'

const BATCH = { keys: 500, bytes: 4 * 1024 * 1024 }

/**
 * Makes the keys under `to` equal to those under `from` in the *source*, a restore point or a
 * backup. Keys that are attached to a client's lease are left alone. So are the keys of jobs
 * (`once` and schedules) and of apps, unless `to` lies within their prefix. The keys of a
 * volume are always left alone, because they are of no use without its files.
 */
export async function restoreKeys(pass: Pass, from: string, to: string): Promise<void> {
  const { client, source, tally, planned, isMissingOnly, signal } = pass
  const logTimeMs = await source.logTimeMs()
  const ttlOf = ({ lease }: KvItem): number =>
    Math.min(KEY_TTL_MS_MAX, Math.floor(deadlineOf(lease) - logTimeMs))
  let writes: (() => Promise<unknown>)[] = []
  let bytes = 0
  const volumes = new VolumeFinder()
  const flush = async (): Promise<void> => {
    signal?.throwIfAborted()
    const running = writes.map((one) => one())
    // Wait for all writes before throwing, so that none is still running after the pass has failed.
    await Promise.allSettled(running)
    await Promise.all(running)
    writes = []
    bytes = 0
  }
  for await (const [rest, was, now] of merged(
    below(from, source.state.items('keys', from)),
    below(to, present(pass, to)),
  )) {
    if (pass.isExact && rest.length > 0) break
    const key = Buffer.concat([Buffer.from(to), rest])
    if (isSpared(key, to) || (now && !isLasting(now))) continue
    if ([was, now].some((one) => one && volumes.take({ key, value: one.value }))) continue
    const old = was && isLasting(was) && (was.lease === 0 || ttlOf(was) > 0) ? was : null
    if (old === null && (now === null || isMissingOnly)) continue
    if (old && now && (isMissingOnly || isEqual(old, now))) {
      tally.note('same', `${key}`)
      continue
    }
    const kind = old === null ? 'removed' : now === null ? 'added' : 'changed'
    const revision = now?.revision ?? ABSENT
    if (planned === null) {
      tally.note(kind, `${key}`)
      tally.versions.set(key, revision)
      tally.growthBytes += (old ? itemBytes({ ...old, key }) : 0) - (now ? itemBytes(now) : 0)
      continue
    }
    if (!planned.admits(key, revision)) continue
    const options = { mediaType: old?.mediaType ?? '', ...(old?.lease && { ttlMs: ttlOf(old) }) }
    const step: Step = old === null ? ['delete', key] : ['put', key, old.value, options]
    const write = async (): Promise<void> => {
      const outcome = await persistently(
        () =>
          client.txn({ if: [[key, 'revision', '=', revision]], do: [step], else: [['get', key]] }),
        { signal },
      ).catch(tally.defer)
      // If the comparison failed, look at the value. An earlier attempt may have succeeded, and
      // lost its answer.
      const found = outcome?.succeeded === false ? outcome.results[0] : old
      if (found && old ? !isEqual(old, found) : found !== old) return planned.keep(key)
      // Take the key out of the planned changes (planned.ts), so that a later pass does not bring
      // it back if a user deletes it.
      if (outcome) planned.set(key, null)
      tally.note(kind, `${key}`)
    }
    writes.push(write)
    bytes += old?.value.length ?? 0
    if (writes.length >= BATCH.keys || bytes >= BATCH.bytes) await flush()
  }
  await flush()
}

async function* present({ client, signal }: Pass, prefix: string): AsyncGenerator<KvItem> {
  for (let after: Uint8Array | undefined; ;) {
    const { items, more } = await persistently(() => client.listBytes(prefix, { after }), {
      signal,
    })
    yield* items
    if (!more) return
    after = items.at(-1)?.key
  }
}

function isEqual(old: KvItem, now: KvItem): boolean {
  return (
    equalBytes(old.value, now.value) &&
    old.mediaType === now.mediaType &&
    (old.lease === 0) === (now.lease === 0)
  )
}
