/** Tells the programmer of a mistake that must not stop the program. */

interface Runtime {
  readonly process?: { emitWarning?(message: string, options: { type: string }): void }
}

/** A process warning of the type `RaftP2PWarning`; in a browser, a line on the console. */
export function warn(message: string): void {
  const { process: host } = globalThis as Runtime
  if (host?.emitWarning === undefined) console.warn(`raft-p2p: ${message}`)
  else host.emitWarning(message, { type: 'RaftP2PWarning' })
}
