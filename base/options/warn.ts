/** Tells the programmer of a mistake that must not stop the program. */

interface Runtime {
  readonly process?: { emitWarning?(message: string, options: { type: string }): void }
}

/** Emits a process warning of type `RaftP2PWarning`, or a console warning in a browser. */
export function warn(message: string): void {
  const { process: host } = globalThis as Runtime
  if (host?.emitWarning === undefined) console.warn(`raft-p2p: ${message}`)
  else host.emitWarning(message, { type: 'RaftP2PWarning' })
}
