/** The part of workerd's bundled R2 service that r2.ts uses. */
declare module 'workerd-r2' {
  export type Context = object
  export interface Env {
    readonly BLOBS: { fetch(url: string, init: RequestInit): Promise<Response> }
  }
  const entrypoint: { fetch(request: Request, env: Env, context: Context): Promise<Response> }
  export default entrypoint
}
