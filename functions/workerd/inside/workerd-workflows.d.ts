/** The part of workerd's bundled Workflows service that workflows.ts uses. */
declare module 'workerd-workflows' {
  export interface Storage {
    setAlarm(atMs: number): Promise<void>
    readonly kv: {
      get(key: 'meta'): { readonly status: string } | undefined
      put(key: string, value: unknown): void
    }
  }
  export class Engine {
    constructor(ctx: { readonly storage: Storage }, env: unknown)
  }
  export const WorkflowBinding: unknown
  const entrypoint: unknown
  export default entrypoint
}
