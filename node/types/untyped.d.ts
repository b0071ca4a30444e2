// Packages that ship no TypeScript types; their exports are `any`.
declare module 'b4a'
declare module 'cli-progress'
declare module 'z32'
declare module 'hypercore-crypto'
declare module '@hyperswarm/secret-stream'
declare module 'dht-rpc'
declare module 'hyperdht'
declare module 'hyperswarm'
