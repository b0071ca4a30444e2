/**
 * A *gate* holds back a process's answers while they might be stale, because another host may have
 * taken its data over (lease.ts). Check it after reading the bytes,
 * never before.
 */
import { Transform } from 'node:stream'

export interface Gate {
  readonly isOpen: boolean
  /** Resolves when the gate is open. Rejects if it never will be again. */
  opened(): Promise<void>
}

/** Returns a stream that passes each piece, and the end, only while the gate is open. */
export function gated(gate: Gate): Transform {
  const pass = (done: (error?: Error | null, bytes?: Buffer) => void, bytes?: Buffer): void => {
    if (gate.isOpen) done(null, bytes)
    else gate.opened().then(() => done(null, bytes), done)
  }
  return new Transform({ transform: (bytes, _, done) => pass(done, bytes), flush: pass })
}

/** Returns a gate that also closes, for good, when the signal aborts. */
export function gateUntil(gate: Gate, signal: AbortSignal): Gate {
  return {
    get isOpen(): boolean {
      return gate.isOpen && !signal.aborted
    },
    opened: () => gate.opened().then(() => signal.throwIfAborted()),
  }
}
