/**
 * Converts a clone of the state to an earlier feature level, for the `backup run` of an earlier
 * release (docs/internals/backups.md). That release must be able to restore all of the result.
 * Pure.
 */

import { encodeMessage } from '../../protocol/objects.ts'
import { rangeOf } from '../../protocol/protocol.ts'
import type { ConfigurationRecord } from '../raft/types.ts'
import { updateStore } from './catalog/rows.ts'
import type { Keyspace } from './kv/keyspace.ts'
import { packBytes, unpackBytes } from './sessions/kept-reply.ts'

/** The state cannot be converted. The message names what the earlier level cannot hold. */
export class LevelError extends Error {}

/** Each function removes what one level has added, or throws LevelError if that would lose data. */
interface StepDown {
  readonly record?: (record: ConfigurationRecord) => ConfigurationRecord
  readonly keyspace?: (keyspace: Keyspace) => void
}

/**
 * The step from each level to the one before. A level that stores nothing new has an empty one. The
 * stored forms of a released level are frozen, so a step may name them literally.
 */
const STEPS: Readonly<Record<number, StepDown>> = {
  7: {},
  // The catalog's fences and fallbacks (catalog/fences.ts, catalog/fallbacks.ts) may be dropped,
  // because they concern only this cluster's requests and disks. Without `staleReads` a bucket's
  // reads are linearizable, which loses no data.
  6: {
    keyspace({ objects }) {
      for (const prefix of ['l', 'F', 'O', 'R'])
        for (const key of Array.from(objects.scan(prefix), (row) => row.key)) objects.delete(key)
      for (const { name, staleReads } of objects.catalog.buckets()) {
        if (staleReads === undefined) continue
        const { staleReads: _, ...bucket } = objects.catalog.bucket(name) ?? {}
        objects.set(`b${name}`, encodeMessage(bucket))
      }
      // `keepsFound` is dropped here, because 0.5.0 would never remove that field, whereas this
      // version does.
      updateStore(objects.catalog, { keepsFound: undefined as never })
    },
  },
  // Segments of restore points and marks of members may stay, because a restore drops restore
  // points and members.
  5: {
    record(record) {
      for (const [name, text] of Object.entries(record.access?.notes ?? {})) {
        if (!name.startsWith('domain ')) continue
        if (name.includes('*')) throw new LevelError(`the wildcard ${name}`)
        if (text.includes('"challenge":"dns"'))
          throw new LevelError(`the DNS challenge of the ${name}`)
      }
      if (record.access?.notes === undefined) return record
      // The note with the state's automatic limit is dropped. 0.4.0 would let the state outgrow
      // that limit, which would then apply again after the next upgrade.
      const { 'state limit': _, ...notes } = record.access.notes
      return { ...record, access: { ...record.access, notes } }
    },
    keyspace({ users, sorted, leases }) {
      const user = users.list('user').find(({ roaming, state }) => roaming && state === 'active')
      if (user) throw new LevelError(`the roaming token of the user ${user.name}`)
      // An app's deployed version is under the key `functions/NAME`, with no further slash. Its
      // bindings are plain JSON, so a text search finds a shared one.
      for (const { key, value } of sorted.entries(rangeOf(unpackBytes('functions/')))) {
        const [, name, below] = packBytes(key).split('/')
        if (below === undefined && packBytes(value).includes('{"type":"shared","declared":'))
          throw new LevelError(`the shared database or bucket of the function ${name}`)
      }
      leases.unmarkKept()
    },
  },
}

/** Throws LevelError. */
export function recordAtLevel(record: ConfigurationRecord, level: number): ConfigurationRecord {
  let lowered = record
  for (let from = record.featureLevel ?? 1; from > level; from--)
    lowered = { ...(stepFrom(from).record?.(lowered) ?? lowered), featureLevel: from - 1 }
  return lowered
}

/** The keyspace must be a clone. Throws LevelError. */
export function lowerKeyspace(keyspace: Keyspace, level: number): void {
  for (; keyspace.level > level; keyspace.level--) stepFrom(keyspace.level).keyspace?.(keyspace)
}

function stepFrom(level: number): StepDown {
  const step = STEPS[level]
  if (step === undefined) throw new LevelError(`a state of level ${level}`)
  return step
}
