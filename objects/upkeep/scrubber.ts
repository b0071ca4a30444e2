/**
 * Reads all of this node's copies in one burst every `--scrub-interval`, so that the disk can sleep
 * in between. A restart continues the burst. A copy that fails is reported to repair as possibly
 * damaged.
 */
import type { StoreRecord } from '../../node/state/catalog/records.ts'
import type { Copies } from '../chunks/copies.ts'
import type { Host } from '../host.ts'
import type { Throttle } from './throttle.ts'

const PAGE_CHUNKS = 100
const NOTE_MS = 10_000

export async function scrub(
  host: Host,
  copies: Copies,
  throttle: Throttle,
  { id }: StoreRecord,
): Promise<void> {
  const { notes } = host
  const nowMs = host.wallClockMs()
  notes.scrubbed ??= { startedMs: nowMs, after: null }
  if (notes.scrubbed.after === null) {
    // A start far in the future was noted by a wrong clock, and must not postpone scrubbing.
    if (Math.abs(nowMs - notes.scrubbed.startedMs) < host.settings().scrubIntervalMs) return
    notes.scrubbed = { startedMs: nowMs, after: '' }
  }
  const { startedMs } = notes.scrubbed
  const { self } = host.view()
  let notedMs = host.nowMs()
  for (let { after } = notes.scrubbed; after !== null; await host.sleep(0)) {
    const from = after
    const page = await host.read((catalog) => catalog.chunks('', from, PAGE_CHUNKS))
    for (const chunk of page.filter(({ holders }) => holders.includes(self))) {
      if (copies.own.disk.fault !== null) return
      await throttle.take(chunk.size)
      await copies.verify(self, { ...chunk, store: id })
      if (host.nowMs() < notedMs + NOTE_MS) continue
      notes.scrubbed = { startedMs, after: chunk.name }
      notedMs = host.nowMs()
    }
    after = page.at(-1)?.name ?? null
  }
  notes.scrubbed = { startedMs, after: null }
}
