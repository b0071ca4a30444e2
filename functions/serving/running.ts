/** The process of one version of a function, on either engine. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { FunctionEvent } from '../messages.ts'

export interface ServerStart {
  readonly isListening: boolean
  /** Why the program has ended. Only the host on which it ran knows that. */
  readonly error: string | null
}

export interface Running {
  /** Rejects if the process ends or times out before it has loaded the code. */
  readonly ready: Promise<void>
  /**
   * Resolves with the reason why the process ended, which is empty if the host stopped it as no
   * longer needed.
   */
  readonly ended: Promise<string>
  /**
   * An instance with stored data is *quiet* while it is about to be stopped as idle
   * (../workerd/cluster/rest.ts). Call `rouse` before giving it work.
   */
  readonly rest?: { readonly isQuiet: boolean; rouse(): Promise<void> } | undefined
  /** Proxies a request. `entry` is given if it comes from another function's binding. */
  request(incoming: IncomingMessage, outgoing: ServerResponse, entry?: string): void
  upgrade(incoming: IncomingMessage, socket: Duplex, head: Buffer, entry?: string): void
  /**
   * Hands a caller's paused connection to the process, which serves it directly. Only the built-in
   * engine can do that.
   */
  take?(socket: Socket): void
  /**
   * Joins another function's RPC connection to an entrypoint. This and `askDatabase` need workerd.
   */
  connect?(socket: Duplex, head: Buffer, entry: string): void
  /** Starts a server's program, unless it runs. It never rejects. */
  startServer?(): Promise<ServerStart>
  /** Runs a DatabaseRequest in JSON. */
  askDatabase?(database: string, request: Uint8Array): Promise<Uint8Array>
  /**
   * Runs a `scheduled` or `changed` event. Resolves with null on success, or else with the text of
   * the error or the reason why the process ended.
   */
  run(event: FunctionEvent): Promise<string | null>
  /**
   * Lets the process exit once its current work is done. The caller must give it no further work.
   */
  retire(): void
  /** Kills the process after `durationMs`. Returns a function that cancels the deadline. */
  limit(durationMs: number, problem: string): () => void
  kill(problem?: string): void
}

export interface RunningEvents {
  /** Receives each line that the function prints, with secrets redacted. */
  readonly printed: (line: string) => void
  /**
   * Called about once a second while the process is idle. `wasUsed` says whether it ever had work.
   */
  readonly idle: (idleMs: number, wasUsed: boolean) => void
}
