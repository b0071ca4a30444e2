/**
 * One watch of etcd's API. It must be told exactly the model's events of its range, in whole
 * revisions, and never claim more progress.
 */
import { isDeepStrictEqual } from 'node:util'
import type { EtcdWatch, EtcdWatchAnswer } from '../../../node/gateway/requests/etcd/etcd-watch.ts'
import { Refusal } from '../../../node/gateway/requests/refusal.ts'
import type { Store } from '../../../node/gateway/requests/store.ts'
import type { KeyValue, WatchCreateRequest, WatchEvent } from '../../../protocol/etcd/messages.ts'
import type { KvEvent } from '../../../protocol/protocol.ts'
import { isInSpan } from '../../support/etcd-model.ts'
import { type KvModel, wordOf } from '../../support/kv-model.ts'
import { wrong } from '../failure.ts'

export class EtcdWatcher {
  readonly #model: KvModel
  readonly #request: WatchCreateRequest
  /** Those of its node, which it joins while it runs. */
  readonly #all: Set<EtcdWatcher>
  #watch: EtcdWatch | null = null
  #from = 0
  #toldRevision = 0
  /** In the model's events: all before it were told, or are not for this watch. */
  #at = 0

  constructor(model: KvModel, request: WatchCreateRequest, all: Set<EtcdWatcher>) {
    this.#model = model
    this.#request = request
    this.#all = all
  }

  /** `floor`: a revision that somebody was told of before. Returns how it ended. */
  async run(store: Store, floor: number, isOver: () => boolean): Promise<string> {
    const call = store.begin({ cutOff: () => {} })
    this.#all.add(this)
    try {
      const watch = await store.etcd.watch(call, this.#request, this.#request.prevKv)
      if (watch.revision < floor)
        wrong('etcd-watch', `it begins at ${watch.revision}, before ${floor}`)
      this.#watch = watch
      this.#from = this.#request.startRevision || watch.revision + 1
      while (!isOver()) {
        const ended = await new Promise<string | null>((resolve, reject) => {
          watch.next((given) => {
            try {
              resolve(this.#told(given))
            } catch (error) {
              reject(error)
            }
          })
        })
        if (ended !== null) return ended
      }
      return 'ended'
    } catch (error) {
      if (error instanceof Refusal) return 'refused'
      throw error
    } finally {
      this.#all.delete(this)
      call.end()
    }
  }

  checkProgress(): void {
    if (this.#watch === null) return
    const { progress } = this.#watch
    const missed = this.#next()?.item.revision
    if (missed === undefined || missed > progress) return
    wrong('etcd-watch', `its progress is ${progress}, but it has not told revision ${missed}`)
  }

  /** Null: it goes on. */
  #told(given: EtcdWatchAnswer): string | null {
    if ('code' in given) return given.code
    if ('compactRevision' in given) {
      const floor = Math.max(this.#model.etcd.compacted, this.#model.firstRevision)
      const from = Math.max(this.#from, this.#toldRevision + 1)
      const hasCause =
        from < this.#model.etcd.compacted ||
        this.#model.hasLost((key) => isInSpan(key, this.#request), from)
      if (hasCause && from < given.compactRevision && given.compactRevision <= floor)
        return 'compacted'
      wrong('etcd-watch', `from ${this.#from} it is compacted at ${given.compactRevision}`)
    }
    const events = 'events' in given ? given.events : given.manyEvents.toArray()
    this.#toldRevision = given.revision
    for (const event of events) {
      const expected = this.#next()
      if (
        expected === undefined ||
        !isDeepStrictEqual(shown(event), shown(this.#eventOf(expected)))
      ) {
        const { key, modRevision } = event.kv
        wrong('etcd-watch', `it tells a wrong ${event.type} of ${wordOf(key)} at ${modRevision}`)
      }
      this.#at++
    }
    const last = events.at(-1)?.kv.modRevision
    if (last !== undefined && (last > given.revision || last === this.#next()?.item.revision)) {
      wrong('etcd-watch', `it tells revision ${last} only in part`)
    }
    // A front end asks all watches of a stream after each answer.
    for (const watcher of this.#all) watcher.checkProgress()
    return null
  }

  #next(): KvEvent | undefined {
    const { noPut, noDelete } = this.#request
    for (; ; this.#at++) {
      const event = this.#model.events[this.#at]
      if (event === undefined) return undefined
      if (event.item.revision < this.#from || (event.type === 'put' ? noPut : noDelete)) continue
      if (isInSpan(event.item.key, this.#request)) return event
    }
  }

  #eventOf({ type, item, previous }: KvEvent): WatchEvent {
    const { etcd } = this.#model
    const prevKv = this.#request.prevKv && previous !== null ? etcd.keyValueOf(previous) : null
    return { type, kv: etcd.keyValueOf(item), prevKv }
  }
}

function shown({ type, kv, prevKv }: WatchEvent): unknown {
  const plain = (one: KeyValue) => ({ ...one, key: wordOf(one.key), value: wordOf(one.value) })
  return [type, plain(kv), prevKv && plain(prevKv)]
}
