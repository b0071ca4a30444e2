/** Brings objects back. The chunks of a point are still on the disks, so no data is sent for it. */
import type { Client } from '../../client/client.ts'
import { askFiles } from '../../client/file-requests.ts'
import { persistently, SLOW } from '../../node/backup/cluster-calls.ts'
import { KEYS } from '../../objects/catalog/records.ts'
import { ByteWriter } from '../../protocol/bytes.ts'
import { encodeMessage, type FileRequests } from '../../protocol/objects.ts'
import type { Revival } from '../../protocol/points.ts'
import type { ObjectPath } from '../objects/paths.ts'
import { insist } from './calls.ts'
import { below, type Entry, merged, type Pass } from './differences.ts'
import { chunksOf, type OldFile, uploadAll } from './uploads.ts'

const BATCH = { keys: 200, bytes: 200_000 }

/**
 * Makes the objects at `to` what those at `from` were. A bucket that is gone returns with its
 * settings. `note` counts each key in place of the pass's tally.
 */
export async function undoFiles(
  pass: Pass,
  from: ObjectPath,
  to: ObjectPath,
  note = (kind: Revival | 'removed', key: string) => pass.tally.note(kind, `${to.bucket}/${key}`),
): Promise<void> {
  const { client, source, isDryRun, isMissingOnly, signal } = pass
  const [{ bucket }, { state }] = [to, source]
  const exists = (await insist(client, 'buckets', {})).some(({ name }) => name === bucket)
  const row = exists || isDryRun ? null : await state.value('catalog', KEYS.bucket(from.bucket))
  if (row !== null) {
    // A copy must not be public because its original was.
    const body = from.bucket === bucket ? row : encodeMessage({})
    await persistently(() => askFiles(client, 'reviveBucket', { bucket }, { body }))
  }
  let [files, removed, bytes]: [OldFile[], string[], number] = [[], [], 0]
  const flush = async (): Promise<void> => {
    if (!isDryRun && removed.length > 0)
      await persistently(() => askFiles(client, 'remove', { bucket, keys: removed }), { signal })
    for (const key of removed) note('removed', key)
    const kinds = await revive({ ...pass, isDryRun: true }, bucket, files)
    await write(
      pass,
      bucket,
      files.filter((_, at) => kinds[at] !== 'same'),
    )
    for (const [at, [key]] of files.entries()) note(kinds[at] ?? 'same', key)
    ;[files, removed, bytes] = [[], [], 0]
  }
  const prefix = KEYS.object(from.bucket, from.key)
  for await (const [rest, old] of merged(
    below(prefix, state.items('catalog', prefix)),
    present(client, to, exists && !isMissingOnly),
  )) {
    const key = to.key + Buffer.from(rest).toString()
    if (old === null) removed.push(key)
    else files.push([key, old.value])
    bytes += old?.value.length ?? 0
    if (files.length + removed.length >= BATCH.keys || bytes >= BATCH.bytes) await flush()
  }
  await flush()
}

async function write(pass: Pass, bucket: string, files: readonly OldFile[]): Promise<void> {
  const { readChunk } = pass.source
  const large = files.filter(([, row]) => readChunk && chunksOf(row).length > 0)
  const rest = files.filter((one) => !large.includes(one))
  if (!pass.isDryRun) await revive(pass, bucket, rest).catch(pass.tally.defer)
  if (readChunk && (!pass.isDryRun || pass.readsData))
    await uploadAll(pass, bucket, large, readChunk)
}

async function revive(
  { client, isDryRun, isMissingOnly, signal }: Pass,
  bucket: string,
  files: readonly OldFile[],
): Promise<readonly Revival[]> {
  if (files.length === 0) return []
  const request = { bucket, keys: files.map(([key]) => key), isDryRun, isMissingOnly }
  const body = files.reduce((rows, [, row]) => rows.bytes(row), new ByteWriter()).finish()
  const send = () => askFiles(client, 'reviveFiles', request, { ...SLOW, body })
  return (await persistently(send, { signal })).head
}

async function* present(
  client: Client,
  { bucket, key: prefix }: ObjectPath,
  isNeeded: boolean,
): AsyncGenerator<Entry<true>> {
  for (let after = isNeeded ? '' : null; after !== null; ) {
    const page: FileRequests['list'][1] = await insist(client, 'list', {
      bucket,
      prefix,
      delimiter: '',
      after,
    })
    for (const { key } of page.files) yield [Buffer.from(key.slice(prefix.length)), true]
    after = page.next
  }
}
