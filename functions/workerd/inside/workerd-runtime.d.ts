/** The module behind `cloudflare:workers`. */
declare module 'cloudflare-internal:workers' {
  const workers: {
    readonly RpcTarget: new () => object
    waitUntil(work: unknown): void
  }
  export default workers
}

declare module 'workerd:unsafe' {
  const unsafe: { abortAllDurableObjects(): Promise<void> }
  export default unsafe
}
