/** Reads what is intact of a backup whose state is damaged, and names the rest. */

import { DamagedStateError, type Repository, type StoredBackup } from '../../backup/repository.ts'
import type { Gap, Salvaged } from '../../backup/salvage/salvage.ts'
import { StateReader } from '../../backup/state-reader.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { KEYS } from '../../node/state/catalog/records.ts'
import { compareBytes } from '../../protocol/bytes.ts'
import { EXIT, type Invocation, warn } from '../command.ts'
import type { ObjectPath } from '../objects/paths.ts'

const OBJECT_ROW = KEYS.object('', '').slice(0, 1)

export interface SalvagedState extends Omit<Salvaged, 'snapshot'> {
  readonly chunks: () => AsyncIterable<Uint8Array>
}

export async function salvaged(
  repository: Repository,
  backup: StoredBackup,
): Promise<SalvagedState> {
  const { salvage } = await import('../../backup/salvage/salvage.ts')
  const { snapshot, ...rest } = await salvage(repository, backup)
  return {
    ...rest,
    async *chunks() {
      yield* snapshot()
    },
  }
}

/** Whether a row of the catalog that begins with `prefix` may have been in the gap. */
function mayHide({ table, after, before }: Gap, prefix: string): boolean {
  const start = Buffer.from(prefix)
  return (
    table === 'catalog' &&
    (before === null || compareBytes(before, start) > 0) &&
    (after === null || compareBytes(after.subarray(0, start.length), start) <= 0)
  )
}

/**
 * Returns a sentence for each gap, which is a range of rows that could not be read. The names of
 * the lost keys or files are unknown, so the sentence names the rows around them.
 */
export function gapLines(gaps: readonly Gap[]): string[] {
  return gaps.flatMap((gap) => {
    const isOfKeys = gap.table === 'keys'
    if (!isOfKeys && !mayHide(gap, OBJECT_ROW)) return []
    const bounds = (['after', 'before'] as const).flatMap((side) => {
      const key = Buffer.from(gap[side] ?? []).toString()
      if (key === '' || !(isOfKeys || key.startsWith(OBJECT_ROW))) return []
      return `${side} ${JSON.stringify(isOfKeys ? key : key.slice(1))}`
    })
    const range = bounds.length > 0 ? ` ${bounds.join(' and ')}` : ''
    return escapeControls(`Lost: any ${isOfKeys ? 'keys' : 'files'}${range}.`)
  })
}

/**
 * Runs `work` on the backup's state. If the state is damaged, runs it again on the readable part,
 * and returns exit code 1 if files that the user asked for may be lost.
 *
 * `wanted` returns the path that was asked for, undefined for all files, or null once `work` has
 * found all that it needs.
 */
export async function withIntactState(
  invocation: Invocation,
  [repository, backup]: [Repository, StoredBackup],
  wanted: () => ObjectPath | undefined | null,
  work: (state: StateReader) => Promise<number>,
): Promise<number> {
  try {
    return await work(repository.stateOf(backup))
  } catch (error) {
    if (!(error instanceof DamagedStateError)) throw error
    warn(invocation.io, `${error.message}, so only the intact part of backup ${backup.id} is read`)
  }
  const { chunks, gaps } = await salvaged(repository, backup)
  let lines: string[] = []
  const code = await work(new StateReader(Infinity, chunks)).finally(() => {
    const at = wanted()
    const prefix = at ? KEYS.object(at.bucket, at.key) : OBJECT_ROW
    lines = at === null ? [] : gapLines(gaps.filter((gap) => mayHide(gap, prefix)))
    for (const line of lines) warn(invocation.io, line)
  })
  return lines.length > 0 ? EXIT.error : code
}
