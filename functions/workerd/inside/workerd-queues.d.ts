/** The part of workerd's bundled Queues service that queues.ts uses. */
declare module 'workerd-queues' {
  export interface State {
    readonly storage: { readonly sql: { exec(query: string): { toArray(): unknown[] } } }
  }
  export class QueueShard {
    constructor(ctx: State, env: unknown)
  }
  const entrypoint: unknown
  export default entrypoint
}
