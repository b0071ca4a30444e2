/** The IPC messages between the host (function-process.ts) and a function's process (host-link.ts). */
import type { TlsTrust } from '../../client/node.ts'
import type { FunctionRecord } from './record.ts'
import type { Source } from './source.ts'

export type Runnable = Source & Pick<FunctionRecord, 'name' | 'bindings' | 'settings' | 'secrets'>

export type StartMessage = Runnable & {
  readonly type: 'start'
  /** Of the cluster. None: the module is only loaded. */
  readonly urls: readonly string[]
  readonly token: string
  readonly tls: TlsTrust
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

export type FromFunction =
  | { readonly type: 'ready'; readonly port: number; readonly exports: readonly string[] }
  /** The module cannot be loaded. */
  | { readonly type: 'failed'; readonly reason: string }
  | { readonly type: 'pong'; readonly memoryMb: number }
  | { readonly type: 'done'; readonly id: number; readonly error: string | null }
