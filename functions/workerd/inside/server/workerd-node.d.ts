/** The bridge from `fetch` to a server of `node:http`. */
declare module 'cloudflare:node' {
  export function httpServerHandler(port: number): {
    fetch(request: Request, env: unknown): Promise<Response>
  }
}
