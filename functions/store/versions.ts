/**
 * The versions of a function in the key-value store, as an administrator reads and adds them. Each
 * version is a signed record, and its bundle and assets are blobs. The hosts (`raft-p2p serve`)
 * watch the current record and run it.
 */

import { CommandError } from '../../base/command-error.ts'
import { decodeJsonObject } from '../../base/json.ts'
import { advice, onCluster, type Text } from '../../base/pure/advice.ts'
import type { ReadOptions } from '../../client/client.ts'
import type { Held } from '../../client/coordination/locks.ts'
import { type Access, confirmAccess, earlierTokensOf } from '../../hosting/access.ts'
import { FUNCTIONS_PREFIX } from '../../protocol/app-storage.ts'
import { RaftError } from '../../protocol/errors.ts'
import type { Step } from '../../protocol/kv/transaction.ts'
import { requirePrivacyKept } from '../deploy/privacy.ts'
import type { Upload } from './blob-files.ts'
import type { BlobId } from './blobs.ts'
import {
  decodeRecordText,
  type FunctionRecord,
  keyOf,
  keyOfPending,
  keyOfStarted,
  keyOfVersion,
  NO_BINDINGS,
  nameIn,
  openRecord,
  openWithAny,
  PRIVATE,
  replacedBy,
  sealRecord,
  stoppedText,
} from './record.ts'
import { deleteBlobsExcept, type Uploaded, upload, whileHeld } from './uploads.ts'

/**
 * A version before it is numbered and stored. `codeOf` is the version that introduced its code;
 * without it the code counts as new.
 */
export type Draft = Omit<FunctionRecord, 'name' | 'version' | 'deployedAt' | 'codeOf'> & {
  readonly codeOf?: number
}

export interface LastStarted extends Pick<FunctionRecord, 'version' | 'codeOf'> {
  /** That of a project's volume. An undo changes it. */
  readonly generation?: number
}

const VERSIONS_KEPT = 5
/** How long a change waits for another deploy of the same function. */
const LOCK_WAIT_MS_MAX = 5 * 60_000

/** The record of a function before its first deploy. */
const UNDEPLOYED = {
  version: 0,
  codeOf: 0,
  code: '',
  bundle: null,
  bindings: NO_BINDINGS,
  crons: [],
  ...PRIVATE,
  watch: null,
  settings: {},
  secrets: {},
  deployedAt: '',
}

/**
 * Runs `work` under the function's deploy lock. Example: n1 must not delete as unused the blobs
 * that n2 has uploaded for its next version.
 */
export function exclusively<T>(
  { client }: Access,
  name: string,
  work: (held: Held) => Promise<T>,
): Promise<T> {
  return client.lock(`${keyOf(name)}/deploy`, work, {
    waitMs: LOCK_WAIT_MS_MAX,
  })
}

/**
 * Returns the present version. Before the first deploy that is version 0, with the settings and
 * secrets so far. A record that a retired admin token has signed counts as version 0 too: its
 * settings are kept, but not its code.
 */
export async function presentOf(access: Access, name: string): Promise<FunctionRecord> {
  for (const key of [keyOf(name), keyOfPending(name)]) {
    const { record, retired } = (await storedAt(access, name, key)) ?? {}
    // An app that has only settings so far is new, whichever release has stored them.
    const ofNewApp = key === keyOfPending(name) && PRIVATE
    if (record) return { ...record, ...ofNewApp }
    if (retired) return { ...retired, ...ofNewApp, version: 0, codeOf: 0, code: '', bundle: null }
  }
  return { ...UNDEPLOYED, name }
}

/** Returns what the user must know if the next version replaces a record that is not signed. */
export async function unsignedWarning(access: Access, name: string): Promise<Text | null> {
  const stored =
    (await storedAt(access, name)) ?? (await storedAt(access, name, keyOfPending(name)))
  if (stored?.record !== null) return null
  return stored.retired === null
    ? `no token of this cluster opened the last version of ${name}, so the new one lacks its secrets, settings and port: set them again`
    : advice`the last version of ${name} was signed before a rotation. Its secrets, settings and port are kept: check them with ${onCluster('functions')}`
}

/**
 * Adds a version. Nothing changes for the hosts until the record is written, after all its `blobs`.
 * A draft whose `codeOf` is 0 has no code yet, so it is only stored as pending (version 0) until
 * the first deploy.
 */
export function addVersion(
  access: Access,
  name: string,
  change: (present: FunctionRecord) => Draft | Promise<Draft>,
  blobs: readonly Upload[] = [],
  onUploaded: (uploaded: Uploaded) => void = () => {},
): Promise<FunctionRecord> {
  return exclusively(access, name, async (held) => {
    const { stopped } = await presentOf(access, name)
    if (stopped?.is === 'restoring') throw new CommandError('unsafe', stoppedText(name, stopped))
    try {
      const uploaded = await upload(access, name, blobs, held)
      onUploaded(uploaded)
      const record = await writeVersion(access, name, change, held)
      if (record.codeOf === record.version) await deleteUnused(access, name, held, uploaded.files)
      return record
    } catch (error) {
      // Keep the uploaded blobs if the write of the record may still be applied.
      const isInDoubt = error instanceof RaftError && error.maybeApplied
      if (blobs.length > 0 && !isInDoubt) await deleteUnused(access, name, held)
      throw error
    }
  })
}

/**
 * Writes the record by compare-and-swap, and calls `change` again on a conflict: nodes write
 * without the deploy lock. The caller must hold that.
 */
export async function writeVersion(
  access: Access,
  name: string,
  change: (present: FunctionRecord) => Draft | Promise<Draft>,
  held: Held,
): Promise<FunctionRecord> {
  const { client, adminToken } = access
  for (;;) {
    const item = await client.getItem(keyOf(name))
    const present = await presentOf(access, name)
    const kept = await keptVersions(access, name)
    const version = Math.max(present.version, kept[0] ?? 0) + 1
    const deployedAt = new Date().toISOString()
    const draft = await change(present)
    const healthy = present.bindings.project && (await startedOf(access, name))?.codeOf
    const replaces = present.codeOf
      ? { version: present.version, codeOf: present.codeOf, ...(healthy && { healthy }) }
      : undefined
    const code = draft.codeOf === undefined ? { codeOf: version, replaces } : {}
    const record = { codeOf: version, ...draft, ...code, name, version, deployedAt }
    await confirmAccess(access)
    if (record.codeOf === 0) {
      const pending = sealRecord({ ...record, version: 0 }, adminToken)
      await whileHeld(access, held, [['put', keyOfPending(name), pending]])
      return { ...record, version: 0 }
    }
    await requirePrivacyKept(access, present, record)
    if (present.isPublic !== false && record.isPublic === false)
      await markKept(access, record, held)
    // The copy for rollbacks has no settings or secrets, so that a rollback cannot bring back a
    // secret that was replaced.
    const bare = sealRecord(
      { ...record, settings: {}, secrets: {}, stopped: undefined },
      adminToken,
    )
    const dropped = record.codeOf === version ? await surplus(access, present, kept) : []
    const keep: Step[] = [
      ['put', keyOfVersion(name, version), bare],
      ...dropped.map((old): Step => ['delete', keyOfVersion(name, old)]),
    ]
    // A function is stopped to replace its data, with which no earlier code may then be run.
    const forgetStarted: Step = ['delete', keyOfStarted(name)]
    const { succeeded } = await client.txn(
      {
        if: [held.proof, [keyOf(name), 'revision', '=', item?.revision ?? 0]],
        do: [
          ['put', keyOf(name), sealRecord(record, adminToken)],
          ['delete', keyOfPending(name)],
          ...(record.codeOf === version ? keep : []),
          ...(record.stopped ? [forgetStarted] : []),
        ],
      },
      { signal: held.signal },
    )
    if (succeeded && present.isPublic === false && record.isPublic)
      await markKept(access, record, held).catch((error: unknown) => {
        // The version is stored, so the caller must not be told to repeat it.
        if (!(error instanceof RaftError)) throw error
      })
    if (succeeded) return record
    await whileHeld(access, held, [])
  }
}

/**
 * Gives the kept versions this `isPublic`, because a rollback by 0.7.0 takes it from there. So that
 * an interruption opens nothing, they become private before the app does, and public after it.
 */
async function markKept(
  access: Access,
  { name, isPublic }: FunctionRecord,
  held: Held,
): Promise<void> {
  for (const version of await keptVersions(access, name)) {
    const key = keyOfVersion(name, version)
    // A node may sign the record again meanwhile, after a rotation.
    for (;;) {
      const { record, revision = 0 } = (await storedAt(access, name, key)) ?? {}
      if (!record) break
      const sealed = sealRecord({ ...record, isPublic }, access.adminToken)
      const { succeeded } = await access.client.txn(
        { if: [held.proof, [key, 'revision', '=', revision]], do: [['put', key, sealed]] },
        { signal: held.signal },
      )
      if (succeeded) break
      await whileHeld(access, held, [])
    }
  }
}

/** Deletes the blobs that no kept version needs. If that fails, the next deploy deletes them. */
async function deleteUnused(
  access: Access,
  name: string,
  held: Held,
  files: readonly BlobId[] = [],
): Promise<void> {
  try {
    const present = await recordAt(access, name)
    // Delete nothing while the current record does not verify: after a restore under a new topic,
    // a node may still sign it again.
    if (present === null && (await access.client.getItem(keyOf(name))) !== null) return
    const keys = (await keptVersions(access, name)).map((one) => keyOfVersion(name, one))
    const earlier = await Promise.all(keys.map((key) => recordAt(access, name, key)))
    const kept = [present, ...earlier].filter((one) => one !== null)
    await deleteBlobsExcept(access, name, { kept, files }, held)
  } catch (error) {
    if (!(error instanceof RaftError)) throw error
  }
}

/**
 * Returns the records that are kept for a rollback, newest first. Unsigned ones are skipped,
 * because a rollback to one would sign it.
 */
export async function keptRecords(access: Access, name: string): Promise<FunctionRecord[]> {
  const versions = await keptVersions(access, name)
  const records = await Promise.all(
    versions.map((one) => recordAt(access, name, keyOfVersion(name, one))),
  )
  return records.filter((one, at): one is FunctionRecord => one?.codeOf === versions[at])
}

/** Returns the code that ran before that of `record`, or the nearest kept one before that. */
export function previousCode(
  kept: readonly FunctionRecord[],
  record: FunctionRecord,
): FunctionRecord | undefined {
  if (record.codeOf === 0) return kept[0]
  const before = replacedBy(record)
  const wanted = before?.healthy ?? before?.codeOf ?? record.codeOf - 1
  return kept.find(({ codeOf }) => codeOf <= wanted)
}

/**
 * Returns the kept versions to delete when new code is deployed. Those that were rolled back go
 * first, so that a series of failed deploys does not push out the last good one. The code that has
 * last started always stays, because the hosts run it until a later one starts.
 */
async function surplus(
  access: Access,
  present: FunctionRecord,
  versions: readonly number[],
): Promise<number[]> {
  if (versions.length < VERSIONS_KEPT) return []
  const kept = await keptRecords(access, present.name)
  const started = await startedOf(access, present.name)
  const wanted = new Set(versions.filter((one) => one === started?.codeOf))
  for (let one: FunctionRecord | undefined = present; one; one = previousCode(kept, one))
    if (versions.includes(one.codeOf)) wanted.add(one.codeOf)
  return [...new Set([...wanted, ...versions])].slice(VERSIONS_KEPT - 1)
}

/** Returns the last version that any host has started, or null (last-started.ts). */
export async function startedOf(
  { client }: Access,
  name: string,
  reading: ReadOptions = {},
): Promise<LastStarted | null> {
  const text = (await client.get(keyOfStarted(name), reading)) ?? ''
  const { version, codeOf, generation } = decodeJsonObject(Buffer.from(text)) ?? {}
  if (typeof version !== 'number' || typeof codeOf !== 'number') return null
  return { version, codeOf, ...(typeof generation === 'number' && { generation }) }
}

/** Returns null when the key is missing, or no administrator has signed its record. */
export async function recordAt(
  access: Access,
  name: string,
  key = keyOf(name),
): Promise<FunctionRecord | null> {
  return (await storedAt(access, name, key))?.record ?? null
}

export interface StoredRecord {
  readonly revision: number
  /** It is null unless a trusted admin token has signed it. */
  readonly record: FunctionRecord | null
  /** The record, if a retired admin token has signed it. Its code must not run. */
  readonly retired: FunctionRecord | null
}

/** Returns null when the key is missing. Rejects if `access` is too old to judge the record. */
export async function storedAt(
  access: Access,
  name: string,
  key = keyOf(name),
  reading: ReadOptions = {},
): Promise<StoredRecord | null> {
  const { client, adminToken } = access
  const first = await client.getItem(key, reading)
  if (first === null) return null
  const record = openRecord(name, decodeRecordText(first.value), adminToken)
  if (record !== null) return { revision: first.revision, record, retired: null }
  // A node may have signed the record again and retired its token, so it is read once more.
  const { trusted, retired } = await earlierTokensOf(access)
  const item = await client.getItem(key, reading)
  await confirmAccess(access)
  if (item === null) return null
  const sealed = decodeRecordText(item.value)
  return {
    revision: item.revision,
    record: openWithAny(name, sealed, [adminToken, ...trusted]),
    retired: openWithAny(name, sealed, retired),
  }
}

export async function functionNames(
  { client }: Pick<Access, 'client'>,
  reading: ReadOptions = {},
): Promise<string[]> {
  const names: (string | null)[] = []
  for await (const key of functionKeys(client, reading)) names.push(nameIn(key))
  return names.filter((name) => name !== null)
}

/** Yields the keys of all functions, but skips most blobs, of which there may be many thousands. */
export async function* functionKeys(
  client: Access['client'],
  reading: ReadOptions = {},
): AsyncGenerator<string> {
  for (let after: string | undefined; ;) {
    const { items, more } = await client.list(FUNCTIONS_PREFIX, {
      ...reading,
      keysOnly: true,
      after,
    })
    for (const { key } of items) yield key
    if (!more) return
    after = items.at(-1)?.key.replace(/(?<=\/blobs\/)[0-9a-f]{64}.*/, 'g')
  }
}

/** Returns the numbers of the versions kept for a rollback, newest first. */
async function keptVersions(access: Access, name: string): Promise<number[]> {
  const prefix = keyOfVersion(name, 0).slice(0, -1)
  const versions = (await keysWith(access, prefix)).map((key) => Number(key.slice(prefix.length)))
  return versions.filter(Number.isSafeInteger).sort((a, b) => b - a)
}

async function keysWith({ client }: Access, prefix: string): Promise<string[]> {
  const keys: string[] = []
  for await (const { key } of client.list(prefix, { keysOnly: true })) keys.push(key)
  return keys
}
