/** Applies entries of the log to a local copy. */
import { decodeChanges } from '../copy/changes.ts'
import type { LocalCopy } from '../copy/local-copy.ts'
import { type LogEntry, Outdated } from '../store.ts'
import { Turns } from '../turns.ts'
import { BatchDecoder, batchesIn } from './batches.ts'

/** After any error, the copy may hold a part of a batch, and must be restored again. */
export class Replay {
  readonly #copy: LocalCopy
  readonly #signal: AbortSignal
  readonly #decoder = new BatchDecoder()

  constructor(copy: LocalCopy, signal: AbortSignal) {
    this.#copy = copy
    this.#signal = signal
  }

  /** It skips the batches that the copy holds. */
  async apply(entry: LogEntry, read: (file: string) => Promise<Buffer>): Promise<void> {
    const copy = this.#copy
    if (entry.sequence <= copy.sequence) return
    const bytes = 'batches' in entry ? entry.batches : await read(entry.file)
    const turns = new Turns(this.#signal)
    for (const batch of batchesIn(bytes)) {
      if (batch.sequence <= copy.sequence) continue
      if (batch.sequence !== copy.sequence + 1)
        throw new Outdated(`the log lacks batch ${copy.sequence + 1}`)
      for (const change of decodeChanges(await this.#decoder.decode(batch))) {
        copy.replay(change)
        if (turns.isDue) await turns.next()
      }
      copy.sequence = batch.sequence
    }
  }

  close(): void {
    this.#decoder.close()
  }
}
