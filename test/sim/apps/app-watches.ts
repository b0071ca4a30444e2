/**
 * Applications that watch keys. Each must be told exactly the committed changes from where it
 * began, in order, whatever happens to connections and nodes in the meantime, or clearly that some
 * are forgotten.
 */
import type { WatchEvent, WatchOptions } from '../../../client/client.ts'
import { Dice } from '../../../node/testing/dice.ts'
import { RaftError } from '../../../protocol/errors.ts'
import type { KvEvent, KvItem } from '../../../protocol/protocol.ts'
import { type KvModel, wordOf } from '../../support/kv-model.ts'
import { wrong } from '../failure.ts'
import type { App } from './app.ts'
import { type AppContext, pause } from './app-context.ts'

const TARGETS = ['', 'k', 'p', 'l', 'lock/', 'k0', 'p0a', 'l0']
const PAUSE_MS_MAX = 500

export class WatchJudge {
  readonly #model: KvModel
  readonly #watchers = new Set<Watcher>()

  constructor(model: KvModel) {
    this.#model = model
  }

  /**
   * Two equal watches, which share requests while the slower one keeps up. Ends when the world is
   * kind and all changes were told.
   */
  async watch(context: AppContext): Promise<void> {
    const { dice } = context
    const target = dice.pick(TARGETS)
    const watched = { target, isKey: /\d/.test(target), previous: dice.below(2) === 0 }
    await Promise.all([
      this.#follow(context, watched, false),
      this.#follow({ ...context, dice: new Dice(dice.next()) }, watched, true),
    ])
  }

  /** Begins anew where it stopped now and then, as an app does that was started again. */
  async #follow(context: AppContext, watched: Watched, isSlow: boolean): Promise<void> {
    const { app, db, dice, stopped, count } = context
    const { target, isKey } = watched
    const watcher = new Watcher(app, this.#model, watched)
    this.#watchers.add(watcher)
    while (!watcher.isDone) {
      const stop = new AbortController()
      watcher.stop = () => stop.abort()
      const options = { ...watcher.options(dice.below(2) === 0), signal: stop.signal }
      let left = dice.magnitude(1, 100)
      try {
        for await (const event of db.watch(isKey ? { key: target } : target, options)) {
          count('app: changes watched')
          watcher.told(event)
          // An event belongs to its consumer.
          for (const bytes of [event.key, event.value, event.previous?.value]) bytes?.fill(0)
          if (--left <= 0 && watcher.isWhole) break
          const mayPause = isSlow && !stopped.aborted && !event.isInitial && watcher.isWhole
          if (mayPause && dice.below(8) === 0) await pause(dice.magnitude(1, PAUSE_MS_MAX))
        }
      } catch (error) {
        if (!(error instanceof RaftError)) throw error
        count(`app: watch ${error.code}`)
        if (error.code === 'compacted' && watcher.hasLostChange) watcher.restart()
        else if (error.code !== 'aborted' && !error.retriable) {
          wrong('watch', `a watch of ${app.name} has ended: ${error.message}`)
        }
      }
    }
    this.#watchers.delete(watcher)
  }

  /**
   * Call when all code has run that can run now: a loop has taken all that the library has for it.
   */
  settled(): void {
    for (const watcher of this.#watchers) watcher.checkWhole()
  }

  /** Ends the watches that have heard of everything. Returns whether there are others. */
  finish(): boolean {
    let isBehind = false
    for (const watcher of this.#watchers) {
      if (!watcher.app.isAlive) this.#watchers.delete(watcher)
      else if (watcher.isBehind) isBehind = true
      else watcher.finish()
    }
    return isBehind
  }
}

interface Watched {
  readonly target: string
  readonly isKey: boolean
  readonly previous: boolean
}

class Watcher {
  readonly app: App
  readonly #model: KvModel
  readonly #watched: Watched
  /**
   * Of the model's events, the first that the watch was not told; null: it has not told any, and
   * may begin anywhere.
   */
  #at: number | null = null
  /** The present values that it began with. */
  #initial: Map<string, KvItem> | null = null
  /** The last revision of which the watch has told something. */
  #revision = 0
  #hasNews = false
  isDone = false
  stop = (): void => {}

  constructor(app: App, model: KvModel, watched: Watched) {
    this.app = app
    this.#model = model
    this.#watched = watched
  }

  options(fromNow: boolean): WatchOptions {
    const { previous } = this.#watched
    if (this.#at !== null) return { from: this.#revision + 1, previous }
    if (fromNow) {
      this.#revision = this.#model.revision
      this.#at = this.#model.events.length
      return { from: this.#revision + 1, previous }
    }
    this.#initial = new Map()
    return { initial: true, previous }
  }

  /**
   * Whether the history has dropped a change of the watched keys that the watch was not told.
   * Nothing else may end it as compacted.
   */
  get hasLostChange(): boolean {
    return this.#model.hasLost((key) => this.#isWatched(wordOf(key)), this.#revision + 1)
  }

  /** It begins with the present values again. */
  restart(): void {
    this.#at = null
    this.#initial = null
  }

  told(event: WatchEvent): void {
    const word = wordOf(event.key)
    this.#hasNews = true
    if (event.isInitial) {
      this.#initial?.set(word, event)
      return
    }
    this.#at ??= this.#begin(event.revision)
    const expected = this.#next()
    if (expected === null || !isSame(event, expected, this.#watched.previous)) {
      const { type, item } = expected ?? { type: 'nothing', item: event }
      const wanted = `${type} ${wordOf(item.key)} at ${item.revision}`
      const { name } = this.app
      wrong('watch', `${name} hears ${event.type} ${word} at ${event.revision}, not ${wanted}`)
    }
    this.#at++
    this.#revision = event.revision
  }

  /** All changes of the last revision were told. */
  get isWhole(): boolean {
    return this.#at === null || this.#next()?.item.revision !== this.#revision
  }

  checkWhole(): void {
    if (!this.#hasNews || !this.app.isRunning) return
    this.#hasNews = false
    if (!this.isWhole) {
      wrong('watch', `${this.app.name} hears revision ${this.#revision} only in part`)
    }
  }

  get isBehind(): boolean {
    if (this.#at !== null) return this.#next() !== null
    return this.#initial === null || !this.#isState(this.#initial, this.#model.revision)
  }

  finish(): void {
    if (this.isDone) return
    this.isDone = true
    this.app.run(() => this.stop())
  }

  /** Until this revision changed something, the present values were what they were. */
  #begin(revision: number): number {
    if (!this.#isState(this.#initial ?? new Map(), revision - 1)) {
      const { name } = this.app
      wrong('watch', `${name} begins with values that were not there before revision ${revision}`)
    }
    const { events } = this.#model
    return events.findIndex(({ item }) => item.revision >= revision)
  }

  #isState(items: ReadonlyMap<string, KvItem>, revision: number): boolean {
    const state = new Map<string, number>()
    for (const { type, item } of this.#model.events) {
      if (item.revision > revision) break
      const word = wordOf(item.key)
      if (!this.#isWatched(word)) continue
      if (type === 'put') state.set(word, item.revision)
      else state.delete(word)
    }
    if (state.size !== items.size) return false
    for (const [word, item] of items) if (state.get(word) !== item.revision) return false
    return true
  }

  #next(): KvEvent | null {
    const { events } = this.#model
    for (let at = this.#at ?? 0; at < events.length; at++) {
      this.#at = at
      const event = events[at] as KvEvent
      if (this.#isWatched(wordOf(event.item.key))) return event
    }
    this.#at = events.length
    return null
  }

  #isWatched(word: string): boolean {
    const { target, isKey } = this.#watched
    return isKey ? word === target : word.startsWith(target)
  }
}

function isSame(event: WatchEvent, { type, item, previous }: KvEvent, isFull: boolean): boolean {
  const before = isFull ? previous : null
  return event.type === type && isSameItem(event, item) && isSameItem(event.previous, before)
}

function isSameItem(a: KvItem | null, b: KvItem | null): boolean {
  if (a === null || b === null) return a === b
  return (
    a.revision === b.revision &&
    a.createRevision === b.createRevision &&
    a.version === b.version &&
    a.lease === b.lease &&
    a.mediaType === b.mediaType &&
    wordOf(a.key) === wordOf(b.key) &&
    wordOf(a.value) === wordOf(b.value)
  )
}
