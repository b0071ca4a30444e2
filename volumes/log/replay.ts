/** Applies entries of the log to a local copy. */
import { crc32 } from 'node:zlib'
import { decodeChanges } from '../copy/changes.ts'
import type { LocalCopy } from '../copy/local-copy.ts'
import { type LogEntry, Outdated } from '../store.ts'
import { Turns } from '../turns.ts'
import { type Batch, BatchDecoder, batchesIn, isAlone } from './batches.ts'

const NEVER = new AbortController().signal

type Read = (file: string) => Promise<Buffer>

const batchesOf = async (entry: LogEntry, read: Read): Promise<Generator<Batch>> =>
  batchesIn('batches' in entry ? entry.batches : await read(entry.file))

/** Returns the name of a file with just one batch, because no merge moves such a batch again. */
const ownFileOf = (entry: LogEntry): string | null =>
  'file' in entry && entry.first === entry.sequence ? entry.file : null

const sumOf = ({ payload }: Batch): string => `${payload.length}-${crc32(payload)}`

/** Returns the `mark` of a copy whose last batch is the only one of this entry. */
export function markOf(entry: LogEntry): string | null {
  return 'batches' in entry ? sumOf(batchesIn(entry.batches).next().value) : ownFileOf(entry)
}

/** Whether the log has the very batch up to which a copy has come. */
export async function hasBatch(
  log: readonly LogEntry[],
  { sequence, mark }: Pick<LocalCopy, 'sequence' | 'mark'>,
  read: Read,
): Promise<boolean> {
  const entry = log.find((one) => one.sequence >= sequence)
  if (entry === undefined) return false
  if (ownFileOf(entry) === mark) return entry.sequence === sequence
  const batches = await batchesOf(entry, read)
  return batches.some((batch) => batch.sequence === sequence && sumOf(batch) === mark)
}

/** After an error, the copy holds a part of a batch if its `reach` exceeds its `sequence`. */
export class Replay {
  readonly #copy: LocalCopy
  readonly #signal: AbortSignal
  readonly #log: () => Promise<readonly LogEntry[]>
  readonly #decoder = new BatchDecoder()

  /** `log` returns all entries. It is needed for a copy that is newer than the base. */
  constructor(
    copy: LocalCopy,
    signal: AbortSignal,
    log = async (): Promise<readonly LogEntry[]> => [],
  ) {
    this.#copy = copy
    this.#signal = signal
    this.#log = log
  }

  /** It skips the batches that the copy holds. */
  async apply(entry: LogEntry, read: Read): Promise<void> {
    const copy = this.#copy
    if (entry.sequence <= copy.sequence) return
    // A stop waits for the end of the batch, so that the next start can go on from there.
    const turns = new Turns(NEVER)
    for (const batch of await batchesOf(entry, read)) {
      const { sequence } = batch
      if (sequence <= copy.sequence) continue
      this.#signal.throwIfAborted()
      if (sequence !== copy.sequence + 1)
        throw new Outdated(`the log lacks batch ${copy.sequence + 1}`)
      if (this.#decoder.lacksStreamOf(batch)) await this.#readStreamUpTo(sequence, read)
      const changes = await this.#decoder.decode(batch)
      for (const change of decodeChanges(changes)) {
        copy.replay(change, { batch: sequence, at: change.bytes.byteOffset - changes.byteOffset })
        if (turns.isDue) await turns.next()
      }
      copy.sequence = sequence
      copy.mark = ownFileOf(entry) ?? sumOf(batch)
    }
  }

  close(): void {
    this.#decoder.close()
  }

  /** Decodes the earlier batches of the stream that this one continues. */
  async #readStreamUpTo(sequence: number, read: Read): Promise<void> {
    const earlier: Batch[][] = []
    const log = await this.#log()
    const last = log.findIndex((one) => one.sequence >= sequence)
    for (const entry of log.slice(0, last + 1).toReversed()) {
      if ('file' in entry && entry.isAlone) continue
      const batches = [...(await batchesOf(entry, read))].filter(
        (one) => one.sequence < sequence && !isAlone(one),
      )
      const start = batches.findLastIndex((one) => !this.#decoder.lacksStreamOf(one))
      earlier.push(batches.slice(Math.max(0, start)))
      if (start < 0) continue
      for (const batch of earlier.toReversed().flat()) await this.#decoder.decode(batch)
      return
    }
    throw new Outdated(`the log lacks the batches before ${sequence}`)
  }
}
