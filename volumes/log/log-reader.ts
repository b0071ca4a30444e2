/** Keeps a local copy current with the cluster's log. */
import { isDeepStrictEqual } from 'node:util'
import { decodeBase } from '../../protocol/volume-records.ts'
import type { LocalCopy } from '../copy/local-copy.ts'
import {
  type BaseRecord,
  decodeEntry,
  type LogEntry,
  Outdated,
  type VolumeStore,
} from '../store.ts'
import { Replay } from './replay.ts'
import type { FileSource } from './restore.ts'

/** After any error, the copy must be restored again. */
export class LogReader {
  /** The copy holds the changes up to this revision. */
  revision = 0
  /** The newest base that it has seen. */
  base: BaseRecord | null = null
  readonly #store: VolumeStore
  readonly #files: FileSource
  readonly #copy: LocalCopy
  readonly #replay: Replay
  readonly #signal: AbortSignal
  readonly #requireRoom: () => Promise<void>

  constructor(
    store: VolumeStore,
    copy: LocalCopy,
    signal: AbortSignal,
    files: FileSource = store,
    requireRoom = async (): Promise<void> => {},
  ) {
    this.#requireRoom = requireRoom
    this.#store = store
    this.#files = files
    this.#copy = copy
    this.#replay = new Replay(copy, signal, () => store.log(signal))
    this.#signal = signal
  }

  /**
   * Applies all that the cluster held when it was called. Returns a revision from which a watch
   * misses nothing. `ask` runs each request, and may repeat it.
   */
  async catchUp(ask: <T>(request: () => Promise<T>) => Promise<T>): Promise<number> {
    const store = this.#store
    const signal = this.#signal
    for (;;) {
      const next = this.#copy.sequence + 1
      const { entries, more, revision } = await ask(() => store.logPage(next, signal))
      for (const entry of entries)
        await this.#apply(entry, (file) => ask(() => this.#files.read(file, signal)))
      if (more) continue
      // A log that was cut beyond this copy, or replaced by an undo, looks like one without news.
      const base = await ask(() => store.base(signal))
      const isSameLog = (base?.generation ?? 0) === store.generation
      if (base === null || !isSameLog || base.sequence > this.#copy.sequence)
        throw new Outdated('the log no longer has the changes that this copy lacks')
      this.#noteBase(base)
      this.revision = revision
      return revision
    }
  }

  /**
   * Applies new entries as they come. Returns when the primary's key is deleted, or a base is news.
   */
  async follow(revision: number): Promise<void> {
    const store = this.#store
    const signal = this.#signal
    const { client, prefix, keys } = store
    for await (const event of client.watch(prefix, { from: revision + 1, signal })) {
      const key = `${Buffer.from(event.key)}`
      if (key === keys.primary && event.type !== 'put') return
      const base = key === keys.base && event.type === 'put' ? decodeBase(event.value) : null
      if (base !== null && this.#isNews(base)) return
      if (base !== null) this.#noteBase(base)
      if (key.startsWith(keys.log) && event.type === 'put')
        await this.#apply(decodeEntry(event), (file) => this.#files.read(file, signal))
      this.revision = event.revision
    }
  }

  close(): void {
    this.#replay.close()
  }

  async #apply(entry: LogEntry, read: (file: string) => Promise<Buffer>): Promise<void> {
    await this.#requireRoom()
    await this.#replay.apply(entry, read)
  }

  /** Whether the base says more than the log before it, as after an undo or a repair. */
  #isNews({ generation = 0, sequence, settings }: BaseRecord): boolean {
    const isSameLog = generation === this.#store.generation && sequence <= this.#copy.sequence
    return !isSameLog || !isDeepStrictEqual(settings, this.base?.settings)
  }

  #noteBase(base: BaseRecord): void {
    this.base = base
    this.#copy.dirty.noteBase(base.sequence)
  }
}
