/**
 * The listening unix socket that is a data directory's lock (lock.ts). It closes each connection at
 * once, and does not keep the event loop alive.
 */
import { once } from 'node:events'
import { createServer } from 'node:net'
import { inheritOwner } from '../base/files/owner.ts'

export interface LockSocket {
  close(): Promise<void>
}

interface DenoGlobal {
  listen(address: { transport: 'unix'; path: string }): {
    accept(): Promise<{ close(): void }>
    unref(): void
    close(): void
  }
}

const ACCEPT_AGAIN_MS = 100

/** Rejects when it cannot listen. */
export async function listenAt(path: string): Promise<LockSocket> {
  const { Deno } = globalThis as { Deno?: DenoGlobal }
  const socket = Deno === undefined ? await listenOnNode(path) : listenOnDeno(Deno, path)
  try {
    // Chown the socket to the directory's owner, who otherwise could not probe a socket left by a
    // killed root process and would take it for live.
    inheritOwner(path)
    return socket
  } catch (error) {
    await socket.close()
    throw error
  }
}

async function listenOnNode(path: string): Promise<LockSocket> {
  const server = createServer((connection) => {
    connection.on('error', () => {})
    connection.destroy()
  })
  server.unref().on('error', () => {})
  const close = () => new Promise<void>((settle) => server.close(() => settle()))
  try {
    // Without `exclusive`, the primary process of node:cluster would hold the socket for a worker,
    // and share it.
    await once(server.listen({ path, exclusive: true }), 'listening')
    return { close }
  } catch (error) {
    await close()
    throw error
  }
}

/**
 * Listens with Deno's own API, because on Deno a child process inherits a unix socket of
 * `node:net`. The child would hold the lock after a crash of the node, and the next start would
 * take another, empty data directory.
 */
function listenOnDeno(deno: DenoGlobal, path: string): LockSocket {
  const listener = deno.listen({ transport: 'unix', path })
  listener.unref()
  let isOpen = true
  const accept = async (): Promise<void> => {
    try {
      while (isOpen) (await listener.accept()).close()
    } catch {
      // Out of descriptors, for example. The socket still listens, so the lock holds.
      if (isOpen) setTimeout(accept, ACCEPT_AGAIN_MS)
    }
  }
  void accept()
  return {
    async close() {
      if (isOpen) listener.close()
      isOpen = false
    },
  }
}
