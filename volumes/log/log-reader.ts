/** Applies the log to a local copy. */
import { decodeChanges } from '../copy/changes.ts'
import type { LocalCopy } from '../copy/local-copy.ts'
import { baseOf, decodeEntry, type LogEntry, Outdated, type VolumeStore } from '../store.ts'
import { Turns } from '../turns.ts'
import { BatchDecoder, batchesIn } from './batches.ts'

/** After any error, the copy may hold a part of a batch, and must be restored again. */
export class LogReader {
  readonly #store: VolumeStore
  readonly #copy: LocalCopy
  readonly #decoder = new BatchDecoder()
  readonly #signal: AbortSignal

  constructor(store: VolumeStore, copy: LocalCopy, signal: AbortSignal) {
    this.#store = store
    this.#copy = copy
    this.#signal = signal
  }

  /**
   * Applies all that the cluster held when it was called. Returns a revision from which a watch
   * misses nothing. `ask` runs each request, and may repeat it.
   */
  async catchUp(ask: <T>(request: () => Promise<T>) => Promise<T>): Promise<number> {
    for (;;) {
      const next = this.#copy.sequence + 1
      const { entries, more, revision } = await ask(() => this.#store.logPage(next, this.#signal))
      for (const entry of entries) await this.#apply(entry, ask)
      if (more) continue
      // A log that was cut beyond this copy looks like one without news.
      const base = await ask(() => this.#store.base(this.#signal))
      if (base === null || base.sequence > this.#copy.sequence)
        throw new Outdated('the log no longer has the changes that this copy lacks')
      this.#copy.noteBase(base.sequence)
      return revision
    }
  }

  /** Applies new entries as they come. Returns when the primary's key is deleted. */
  async follow(revision: number): Promise<void> {
    const { client, prefix, keys } = this.#store
    for await (const event of client.watch(prefix, { from: revision + 1, signal: this.#signal })) {
      const key = `${Buffer.from(event.key)}`
      if (key === keys.primary && event.type !== 'put') return
      if (key === keys.base && event.type === 'put') this.#copy.noteBase(baseOf(event).sequence)
      if (key.startsWith(keys.log) && event.type === 'put')
        await this.#apply(decodeEntry(event), (request) => request())
    }
  }

  close(): void {
    this.#decoder.close()
  }

  async #apply(entry: LogEntry, ask: Parameters<LogReader['catchUp']>[0]): Promise<void> {
    const copy = this.#copy
    if (entry.sequence <= copy.sequence) return
    const bytes =
      'batches' in entry
        ? entry.batches
        : await ask(() => this.#store.read(entry.file, this.#signal))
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
}
