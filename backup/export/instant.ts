/**
 * The instant of an export is the point in time that all its data is from. This file captures it
 * and records it in the export's folder, or reads the one that an earlier run has recorded.
 */
import { hash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { CommandError } from '../../base/command-error.ts'
import { decodeJson } from '../../base/json.ts'
import {
  type Checked,
  flag,
  hex,
  integer,
  listOf,
  objectOf,
  orNull,
  text,
} from '../../base/pure/shapes.ts'
import type { Stage } from '../state-copy.ts'
import { StateReader } from '../state-reader.ts'
import { type ExportFolder, UNFINISHED } from './folder.ts'
import { customMachine, type Source } from './sources.ts'
import { spooled } from './spool.ts'

const INSTANT_FILE = `${UNFINISHED}/instant.json`
export const SPOOL_FILE = `${UNFINISHED}/state`

const isInstant = objectOf({
  source: text(100),
  id: text(100),
  clusterId: hex(32),
  index: integer(0),
  atMs: integer(0),
  backup: orNull(integer(0)),
  logTimeMs: integer(0),
  hasSecrets: flag,
  spoolHash: hex(64),
  /**
   * The hashes of the admin tokens that were valid at the instant. A rotation may since have
   * retired them.
   */
  tokenHashes: listOf(hex(64), 2000),
})
export type Instant = Checked<typeof isInstant>

/**
 * Returns null if no export has begun in the folder. Throws if one has, but it is damaged or had
 * another source or other options.
 */
export async function earlierInstant(
  folder: ExportFolder,
  source: Source,
  hasSecrets: boolean,
): Promise<Instant | null> {
  const file = folder.fileAt(INSTANT_FILE)
  if (file === null && folder.isEmpty) return null
  const instant = file && decodeJson(readFileSync(file))
  const refusal = (why: string): CommandError =>
    new CommandError(
      'not-empty',
      `the export in ${folder.root} cannot be resumed: ${why}`,
      'Name a new folder',
    )
  if (!isInstant(instant) || instant.spoolHash !== (await folder.hashOf(SPOOL_FILE)))
    throw refusal(`its ${UNFINISHED} is damaged`)
  if (instant.source !== source.name)
    throw refusal(`it is from ${instant.source}, and this one from ${source.name}`)
  if (instant.hasSecrets !== hasSecrets)
    throw refusal(`it began ${hasSecrets ? 'without' : 'with'} --secrets`)
  return instant
}

export function newInstant(
  folder: ExportFolder,
  source: Source,
  hasSecrets: boolean,
  stage: Stage,
): Promise<Instant> {
  return source.capture(({ id, clusterId, index, atMs, backup, sizeBytes, chunks }) =>
    stage('reading the state', sizeBytes, async (advance) => {
      const { trusted } = await source.tokens(id)
      const state = new StateReader(sizeBytes, async function* () {
        for await (const bytes of chunks) {
          advance(bytes.length)
          yield bytes
        }
      })
      const { sha256 } = await folder.write(SPOOL_FILE, spooled(state))
      if ((await state.configuration())?.settings.machine !== undefined) throw customMachine()
      const instant = {
        source: source.name,
        id,
        clusterId,
        index,
        atMs,
        backup,
        hasSecrets,
        logTimeMs: state.logTimeMs ?? 0,
        spoolHash: sha256,
        tokenHashes: trusted.map((token) => hash('sha256', token)),
      }
      await folder.write(INSTANT_FILE, [JSON.stringify(instant)])
      await folder.sync()
      return instant
    }),
  )
}

export async function tokensAt({ id, tokenHashes }: Instant, source: Source): Promise<string[]> {
  const { trusted, retired } = await source.tokens(id)
  return [...trusted, ...retired].filter((token) => tokenHashes.includes(hash('sha256', token)))
}
