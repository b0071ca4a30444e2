/** The module behind both `cloudflare:sockets` and `node:net`. */
declare module 'cloudflare-internal:sockets' {
  const sockets: {
    connect(to: string | { hostname: string; port: number }, options?: object): unknown
  }
  export default sockets
}
