/** Calls of etcd's gRPC API that the loads and the quiet client share. */
import { GrpcClient, type GrpcStream } from '../../test/support/grpc.ts'

export interface KeyRange {
  readonly key: Buffer
  readonly range_end?: Buffer
}

interface WatchResponse {
  readonly canceled?: boolean
  readonly compact_revision?: string
  readonly cancel_reason?: string
  readonly events?: readonly { readonly kv: { readonly mod_revision: string } }[]
}

export function messageOf(error: unknown): string {
  return (error instanceof Error ? error.message : String(error)).split('\n')[0] ?? ''
}

/** Rejects if `work` takes longer than `ms`. It does not cancel the work. */
export function within<T>(ms: number, what: string, work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`${what}: timed out after ${ms} ms`)), ms)
    work.then(resolve, reject).finally(() => clearTimeout(timer))
  })
}

export function withClient<T>(url: string, use: (client: GrpcClient) => Promise<T>): Promise<T> {
  const client = new GrpcClient(url)
  return use(client).finally(() => client.close())
}

/** A watch on a stream of its own. It never resumes. */
export class Watch {
  /** One for each event, in the order of arrival. */
  readonly revisions: number[] = []
  /** Why the watch ended, or null while it is open. */
  failure: string | null = null

  static async open(client: GrpcClient, range: KeyRange): Promise<Watch> {
    const stream = client.open('Watch/Watch').send({ create_request: range })
    await stream.next()
    return new Watch(stream)
  }

  private constructor(stream: GrpcStream) {
    const take = (): void => {
      for (const response of stream.responses.splice(0) as WatchResponse[]) {
        for (const { kv } of response.events ?? []) this.revisions.push(Number(kv.mod_revision))
        if (response.compact_revision) this.failure ??= 'ended as compacted'
        if (response.canceled) this.failure ??= `was canceled: ${response.cancel_reason}`
      }
    }
    take()
    stream.raw.on('data', take)
    void stream.status.then(({ code, message }) => {
      this.failure ??= `ended with gRPC status ${code} ${message}`
    })
  }
}
