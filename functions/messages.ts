/**
 * The IPC messages between the host, `raft-p2p serve` (function-process.ts), and its child, a
 * function's process (host-link.ts).
 */
import type { TlsTrust } from '../client/node.ts'
import type { Work } from '../protocol/host-ports.ts'
import type { Outbound } from './outbound.ts'
import type { FunctionRecord } from './store/record.ts'
import type { Source } from './store/source.ts'

export type Runnable = Source &
  Pick<FunctionRecord, 'name' | 'bindings' | 'settings' | 'secrets' | 'allowed'>

export type StartMessage = Runnable & {
  readonly type: 'start'
  /** The cluster's URLs. Empty when the module is only test-loaded. */
  readonly urls: readonly string[]
  readonly token: string
  readonly tls: TlsTrust
  /** The host determines it, because a confined process cannot list the machine's addresses. */
  readonly outbound: Outbound
  /** In a drill (a test restore of a backup), the function can connect only to the cluster. */
  readonly isDrill?: boolean
  /** Networks, such as `10.0.0.0/8`, whose `X-Forwarded-` headers are trusted. */
  readonly trustedProxies: readonly string[]
  /**
   * A secret that the host adds to each request that it forwards, to vouch for the caller's address
   * (caller.ts).
   */
  readonly peerKey: string
}

export type FunctionEvent =
  | {
      readonly event: 'scheduled'
      /** `at` is `scheduledTime` in ISO form. */
      readonly about: { readonly cron: string; readonly at: string; readonly scheduledTime: number }
    }
  | {
      readonly event: 'changed'
      readonly about: {
        readonly type: string
        readonly key: string
        readonly value: string | null
        readonly revision: number
      }
    }

export type ToFunction =
  | StartMessage
  | { readonly type: 'ping' }
  | ({ readonly type: 'event'; readonly id: number } & FunctionEvent)
  /**
   * Carries a socket: a caller's connection to the function's dedicated port, between two requests.
   */
  | { readonly type: 'connection'; readonly id: number; readonly descriptorsMax: number }
  /**
   * The process is being stopped, and gets no further connection. It gives each of its connections
   * back to the host as soon as that is idle.
   */
  | { readonly type: 'retire' }
  /**
   * After `retire`: all requests and events that the host sent have ended, and no further ones
   * come.
   */
  | { readonly type: 'finish' }

export type FromFunction =
  | { readonly type: 'ready'; readonly port: number; readonly exports: readonly string[] }
  /** The module cannot be loaded. */
  | { readonly type: 'failed'; readonly reason: string }
  /**
   * `isUsed`: the process has had a request since the last ping, or is still busy with a request or
   * `waitUntil`.
   */
  | {
      readonly type: 'pong'
      readonly memoryMb: number
      readonly isUsed: boolean
      /** The number of unfinished `waitUntil` tasks. */
      readonly tasks: number
      readonly work: Work
    }
  | { readonly type: 'taken'; readonly id: number }
  /** Carries a socket that the process gives back after `retire`. */
  | { readonly type: 'connection' }
  /** After `finish`: no request, stream, WebSocket or `waitUntil` within its time limit is left. */
  | { readonly type: 'finished'; readonly tasks: number }
  | { readonly type: 'done'; readonly id: number; readonly error: string | null }
