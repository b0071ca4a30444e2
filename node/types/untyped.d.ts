// Packages that ship no TypeScript types; their exports are `any`.
declare module 'b4a'
declare module 'cli-progress'
declare module 'z32'
declare module 'hypercore-crypto'
declare module '@hyperswarm/secret-stream'
declare module 'dht-rpc'
declare module 'hyperdht'
declare module 'hyperswarm'
declare module 'proxy-from-env'

/** Bundlers take the package's name for its ES module, which has no default export. */
declare module 'hash-wasm/dist/index.umd.js' {
  import * as hashWasm from 'hash-wasm'
  export default hashWasm
}
