/**
 * Tracks the files that a build has read, and detects changes by polling. Polling also works with
 * editors that save by renaming, and on container mounts.
 */
import { statSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'

const POLL_MS = 150
/**
 * The pause between polls is at least this many times as long as a poll, so that polling many
 * assets takes at most a tenth of the time.
 */
const PAUSE_FACTOR = 10

export class ReadFiles {
  readonly #stamps = new Map<string, string>()

  /** Call this before reading the file, so that a save during the build counts as a change. */
  add(path: string): void {
    if (!this.#stamps.has(path)) this.#stamps.set(path, stampOf(path))
  }

  /** Resolves at a change, after `waitMs`, or when the signal aborts. */
  async changed(waitMs: number, signal: AbortSignal): Promise<void> {
    const endMs = performance.now() + waitMs
    while (!signal.aborted && performance.now() < endMs) {
      const startMs = performance.now()
      const hasChanged = [...this.#stamps].some(([path, stamp]) => stampOf(path) !== stamp)
      // Pause even after a change, because an editor may be in the middle of saving.
      await pause(Math.max(POLL_MS, PAUSE_FACTOR * (performance.now() - startMs)))
      if (hasChanged) return
    }
  }
}

function stampOf(path: string): string {
  try {
    const { ino, size, ctimeMs } = statSync(path)
    return `${ino} ${size} ${ctimeMs}`
  } catch {
    return ''
  }
}
