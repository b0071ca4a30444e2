/**
 * Loads the real package `ws`. Bun replaces that name with a module of its own, which cannot run
 * over a custom stream such as a punched one.
 */
import { createRequire } from 'node:module'
import * as named from 'ws'
import { embedded } from '../../base/embedded.ts'

function loadByPath(): typeof named {
  const load = createRequire(import.meta.url)
  try {
    return load(load.resolve('ws/package.json').replace(/package\.json$/, 'index.js'))
  } catch (cause) {
    const own = embedded.ws?.()
    if (own) return own as typeof named
    throw new Error(
      'hole punching on Bun needs the package ws beside raft-p2p, but this program was bundled without it: install ws in its project, and build it again',
      { cause },
    )
  }
}

/** Throws on Bun if the package is neither on disk nor in the program. */
export function realWs(): Pick<typeof named, 'WebSocket' | 'WebSocketServer'> {
  return 'Bun' in globalThis ? loadByPath() : named
}

/** Returns what `realWs` would throw, or null. */
export function whyRealWsIsMissing(): string | null {
  try {
    realWs()
    return null
  } catch (error) {
    return (error as Error).message
  }
}
