/**
 * Wraps callbacks from the event loop into the node, such as those of links and of the log. An
 * exception is a bug in the node or in its state machine, and the state may be half changed, so the
 * node halts and sends nothing more. The embedding program keeps running.
 */
import type { storageIn } from '../storage/open-storage.ts'
import type { TransportEvents } from '../transport/transport.ts'

export type Guard = <Given extends unknown[]>(
  run: (...given: Given) => void,
) => (...given: Given) => void

export function guardWith(halt: (error: unknown) => void): Guard {
  return (run) =>
    (...given) => {
      try {
        run(...given)
      } catch (error) {
        halt(error)
      }
    }
}

export function guardedEvents(runtime: TransportEvents, guard: Guard): TransportEvents {
  return {
    linkUp: guard((link) => runtime.linkUp(link)),
    linkDown: guard((link, reason, last) => runtime.linkDown(link, reason, last)),
    frame: guard((link, frame) => runtime.frame(link, frame)),
    helloChanged: guard((link) => runtime.helloChanged(link)),
    refused: guard((info) => runtime.refused(info)),
    oversized: guard((info) => runtime.oversized(info)),
  }
}

export function guardedStorage(
  { openLog, openSnapshots }: ReturnType<typeof storageIn>,
  guard: Guard,
): ReturnType<typeof storageIn> {
  return {
    openSnapshots,
    openLog: (how) => {
      const log = openLog(how)
      return {
        recovered: log.recovered,
        releaseRecovered: () => log.releaseRecovered(),
        read: (range, done) => log.read(range, guard(done)),
        save: (batch, done, progress = () => {}) => log.save(batch, guard(done), guard(progress)),
        compact: (to) => log.compact(to),
        retire: () => log.retire?.() ?? (() => null),
        close: (done) => log.close(done),
      }
    },
  }
}
