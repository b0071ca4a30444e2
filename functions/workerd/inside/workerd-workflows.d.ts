/** The part of workerd's bundled Workflows service that workflows.ts uses. */
declare module 'workerd-workflows' {
  export interface Meta {
    readonly id: string
    readonly status: string
    /** When a run that has ended for a long wait begins again. */
    readonly dormant?: number
    /** Only a finished Workflow has it. */
    readonly expires?: number
    /** This field is ours: an expiry list has the Workflow. A restart drops it. */
    readonly isListed?: boolean
  }
  export interface Storage {
    getAlarm(): Promise<number | null>
    setAlarm(atMs: number): Promise<void>
    deleteAlarm(): Promise<void>
    deleteAll(): Promise<void>
    sync(): Promise<void>
    readonly kv: {
      get(key: 'meta'): Meta | undefined
      put(key: string, value: unknown): void
      delete(key: string): void
      list(options: { end?: string; limit: number }): Iterable<[string, unknown]>
    }
  }
  export type Step = Record<
    'do' | 'sleep' | 'sleepUntil' | 'waitForEvent',
    (...args: unknown[]) => unknown
  >
  export interface State {
    readonly id: { readonly name?: string }
    readonly storage: Storage
    readonly props: {
      readonly workflowName: string
      readonly workflowClass: { run(event: unknown, step: Step): Promise<unknown> }
    }
    waitUntil(work: unknown): void
    abort(reason: string): void
  }
  export type Env = Readonly<
    Record<string, { getByName(name: string): Record<string, (...args: unknown[]) => unknown> }>
  >
  export class Engine {
    readonly ctx: State
    readonly env: Env
    constructor(ctx: State, env: Env)
    alarm(): Promise<void>
    exists(): boolean
    create(...args: unknown[]): void
    destroy(): Promise<void>
    terminate(options: unknown): Promise<void>
    subscribe(options: unknown): Disposable
  }
  export class WorkflowBinding {
    constructor(ctx: unknown, env: object)
  }
  const entrypoint: unknown
  export default entrypoint
}
