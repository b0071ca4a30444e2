/** The part of workerd's bundled D1 service that d1.ts uses. */
declare module 'workerd-d1' {
  export interface Sql {
    exec(text: string, ...values: unknown[]): { raw(): Iterable<string[]> }
  }
  export class D1Database {
    readonly ctx: { readonly storage: { readonly sql: Sql; transactionSync<T>(work: () => T): T } }
    /** Runs the queries in one transaction. */
    run(queries: [{ readonly sql: string }]): {
      readonly results: [{ readonly meta: { readonly changes: number } }]
    }
  }
  const entrypoint: unknown
  export default entrypoint
}
