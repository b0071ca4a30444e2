/** The module behind `cloudflare:workers`. */
declare module 'cloudflare-internal:workers' {
  const workers: {
    readonly RpcTarget: new () => object
    readonly WorkerEntrypoint: new () => object
    waitUntil(work: unknown): void
  }
  export default workers
}

declare module 'workerd:unsafe' {
  const unsafe: { abortAllDurableObjects(): Promise<void> }
  export default unsafe
}

declare module 'cloudflare:workers' {
  export const RpcTarget: new () => object
  export const DurableObject: new (ctx: unknown, env: unknown) => object
}
