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

  /**
   * Decodes the earlier batches of the stream that this one continues. With one of them missing,
   * Brotli would yield wrong bytes and no error.
   */
  async #readStreamUpTo(sequence: number, read: Read): Promise<void> {
    const log = await this.#log()
    const earlier: Batch[] = []
    let wanted = sequence - 1
    for (let at = log.findIndex((one) => one.sequence >= wanted); at >= 0; at--) {
      const entry = log[at] as LogEntry
      if ('file' in entry && entry.isAlone) {
        if (entry.sequence === wanted) wanted--
        continue
      }
      for (const batch of [...(await batchesOf(entry, read))].toReversed()) {
        if (batch.sequence > wanted) continue
        if (batch.sequence < wanted) throw new Outdated(`the log lacks batch ${wanted}`)
        wanted--
        if (isAlone(batch)) continue
        earlier.push(batch)
        if (this.#decoder.lacksStreamOf(batch)) continue
        for (const one of earlier.toReversed()) await this.#decoder.decode(one)
        return
      }
    }
    throw new Outdated(`the log lacks batch ${wanted}`)
  }
}
