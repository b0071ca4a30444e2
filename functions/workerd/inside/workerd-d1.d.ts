/** The part of workerd's bundled D1 service that d1.ts uses. */
declare module 'workerd-d1' {
  export interface Sql {
    exec(text: string, ...values: unknown[]): { raw(): Iterable<string[]> }
  }
  export interface State {
    readonly storage: {
      readonly sql: Sql
      transactionSync<T>(work: () => T): T
      sync(): Promise<void>
    }
    blockConcurrencyWhile<T>(work: () => Promise<T>): Promise<T>
    /** Resets the Durable Object. */
    abort(reason: string): void
  }
  export type Queries = readonly { readonly sql: string }[]
  export interface Results {
    readonly results: [{ readonly meta: { readonly changes: number } }]
  }
  export class D1Database {
    readonly ctx: State
    /** Runs the queries in one transaction. It is synchronous, but an override need not be. */
    run(queries: Queries, isBookmarked?: boolean): Results | Promise<Results>
  }
  export interface Stub {
    run(queries: Queries, isBookmarked?: boolean): Promise<Results & { readonly owner?: string }>
    dump(...options: unknown[]): Promise<unknown>
  }
  export interface Env {
    readonly DATABASE: { idFromName(name: string): unknown; get(id: unknown): Stub }
  }
  export default class Service {
    constructor(ctx: unknown, env: Env)
  }
}
