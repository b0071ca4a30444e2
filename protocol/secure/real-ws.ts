/**
 * The package `ws` itself. Bun replaces that name with a module of its own, which runs over no
 * stream of ours.
 */
import { createRequire } from 'node:module'
import * as named from 'ws'

function loadByPath(): typeof named {
  const load = createRequire(import.meta.url)
  return load(load.resolve('ws/package.json').replace(/package\.json$/, 'index.js'))
}

/** Only a program that punches holes calls this, so no other one needs the package on disk. */
export function realWs(): Pick<typeof named, 'WebSocket' | 'WebSocketServer'> {
  return 'Bun' in globalThis ? loadByPath() : named
}
