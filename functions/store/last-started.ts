/**
 * Remembers the last version of a function that any host has started. A host that restarts falls
 * back to it while the newest version does not start, just as a host that has kept running.
 */
import type { Access } from '../../hosting/access.ts'
import { type FunctionRecord, keyOf, keyOfStarted, keyOfVersion, withSettingsOf } from './record.ts'
import { startedOf, storedAt } from './versions.ts'

/** The reads are stale, because a host also starts while its node is cut off. */
const STALE = { consistency: 'stale' } as const

/** `revision` is that of the record's key. A version that has been replaced is not noted. */
export async function noteStarted(
  { client }: Access,
  { name, version, codeOf }: FunctionRecord,
  revision: number,
): Promise<void> {
  const key = keyOfStarted(name)
  const text = JSON.stringify({ version, codeOf })
  if ((await client.get(key)) === text) return
  await client.txn({ if: [[keyOf(name), 'revision', '=', revision]], do: [['put', key, text]] })
}

/**
 * Returns the last started version, to run in place of `newest`. Returns null if the newest code
 * has started somewhere, because its failure here then has another cause.
 */
export async function lastStarted(
  access: Access,
  newest: FunctionRecord,
): Promise<FunctionRecord | null> {
  const { name } = newest
  const started = await startedOf(access, name, STALE)
  if (started === null) return null
  const { version, codeOf } = started
  if (version >= newest.version || codeOf === newest.codeOf) return null
  const kept = (await storedAt(access, name, keyOfVersion(name, codeOf), STALE))?.record ?? null
  return kept && !kept.bindings.project ? { ...withSettingsOf(newest, kept), version } : null
}
