/** The IPC messages between the host (function-process.ts) and a function's process (host-link.ts). */
import type { TlsTrust } from '../client/node.ts'
import type { FunctionRecord } from './store/record.ts'
import type { Source } from './store/source.ts'

export type Runnable = Source & Pick<FunctionRecord, 'name' | 'bindings' | 'settings' | 'secrets'>

export type StartMessage = Runnable & {
  readonly type: 'start'
  /** The cluster's URLs. Empty when the module is only test-loaded. */
  readonly urls: readonly string[]
  readonly token: string
  readonly tls: TlsTrust
  /** Networks, such as `10.0.0.0/8`, whose `X-Forwarded-` headers are trusted. */
  readonly trustedProxies: readonly string[]
  /** Proves that a request comes from the host (caller.ts). */
  readonly peerKey: string
  /** PEM, in place of NODE_EXTRA_CA_CERTS (authorities.ts). */
  readonly authorities: string | null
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
  /** Carries a socket: a connection to the function's own port, between two requests. */
  | { readonly type: 'connection'; readonly id: number }
  /** No further connection comes. The process gives back each one as soon as it is idle. */
  | { readonly type: 'retire' }
  /** After `retire`: what the host forwarded or started has ended, and nothing further comes. */
  | { readonly type: 'finish' }

export type FromFunction =
  | { readonly type: 'ready'; readonly port: number; readonly exports: readonly string[] }
  /** The module cannot be loaded. */
  | { readonly type: 'failed'; readonly reason: string }
  /** `isUsed`: it has had work since the last ping. */
  | { readonly type: 'pong'; readonly memoryMb: number; readonly isUsed: boolean }
  | { readonly type: 'taken'; readonly id: number }
  /** Carries a socket that the process gives back after `retire`. */
  | { readonly type: 'connection' }
  /** After `finish`: no request, stream, WebSocket or `waitUntil` is left. */
  | { readonly type: 'finished' }
  | { readonly type: 'done'; readonly id: number; readonly error: string | null }
