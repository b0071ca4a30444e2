/** Brings objects back. Their chunks are still on the disks, so only metadata is written. */
import { askFiles } from '../../client/file-requests.ts'
import { persistently, SLOW } from '../../node/backup/cluster-calls.ts'
import { KEYS } from '../../objects/catalog/records.ts'
import { ByteWriter } from '../../protocol/bytes.ts'
import { encodeMessage } from '../../protocol/objects.ts'
import type { ObjectPath } from '../objects/paths.ts'
import { ask, pagesOf } from '../objects/requests.ts'
import { below, type Entry, merged, type Pass } from './differences.ts'

const BATCH = { keys: 200, bytes: 200_000 }

/**
 * Makes the objects at `to` what those at `from` were. A bucket that is gone returns with its
 * settings.
 */
export async function undoFiles(pass: Pass, from: ObjectPath, to: ObjectPath): Promise<void> {
  const { client, state, tally, isDryRun, isMissingOnly, signal } = pass
  const { bucket } = to
  const exists = (await ask(client, 'buckets', {})).some(({ name }) => name === bucket)
  const row = exists || isDryRun ? null : await state.value('catalog', KEYS.bucket(from.bucket))
  // A copy must not be public because its original was.
  if (row !== null)
    await askFiles(
      client,
      'reviveBucket',
      { bucket },
      { body: from.bucket === bucket ? row : encodeMessage({}) },
    )
  async function* present(): AsyncGenerator<Entry<true>> {
    for await (const { files } of exists && !isMissingOnly ? pagesOf(client, to, '') : []) {
      for (const { key } of files) yield [Buffer.from(key.slice(to.key.length)), true]
    }
  }
  let [keys, removed, rows]: [string[], string[], ByteWriter] = [[], [], new ByteWriter()]
  const flush = async (): Promise<void> => {
    signal?.throwIfAborted()
    if (!isDryRun && removed.length > 0)
      await persistently(() => askFiles(client, 'remove', { bucket, keys: removed }))
    const options = { ...SLOW, body: rows.finish() }
    const { head } = await persistently(() =>
      askFiles(client, 'reviveFiles', { bucket, keys, isDryRun, isMissingOnly }, options),
    )
    for (const key of removed) tally.note('removed', `${bucket}/${key}`)
    for (const [at, kind] of head.entries()) tally.note(kind, `${bucket}/${keys[at]}`)
    ;[keys, removed, rows] = [[], [], new ByteWriter()]
  }
  const prefix = KEYS.object(from.bucket, from.key)
  for await (const [rest, old] of merged(
    below(prefix, state.items('catalog', prefix)),
    present(),
  )) {
    const key = to.key + Buffer.from(rest).toString()
    if (old === null) removed.push(key)
    else {
      keys.push(key)
      rows.bytes(old.value)
    }
    if (keys.length + removed.length >= BATCH.keys || rows.length >= BATCH.bytes) await flush()
  }
  await flush()
}
