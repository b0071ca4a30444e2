/**
 * `raft-p2p join --functions`: runs `raft-p2p serve` as a child process, from the moment it is
 * first needed until the node stops. A separate process keeps apps from delaying heartbeats.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { createServer, type Server, type Socket } from 'node:net'
import { createInterface } from 'node:readline'
import { urlOf } from '../../discovery/addresses.ts'
import { Placeholder } from '../../functions/host/placeholder.ts'
import { listenShared, SERVED_AT, servedAt } from '../../functions/host/shared-port.ts'
import { SOCKET_SETTINGS } from '../../hosting/http/http-server.ts'
import type { NodeOptions } from '../../options/config.ts'
import type { Log } from '../../options/log.ts'
import type { LocalNode } from '../../server/local-node.ts'
import { HANDOVER_ENV, type Handover } from '../functions/handover.ts'
import { hostSettings } from '../functions/host-settings.ts'
import { ownCommand } from '../own-command.ts'

const RESTART_MS = 1000
/**
 * The node becomes ready after this time even if `serve` hangs at its start, because it can serve
 * keys without it.
 */
const OPEN_MS_MAX = 30_000

export interface Beside {
  readonly listen: { readonly host: string; readonly port?: number }
  /** Further flags of `serve`. */
  readonly flags: readonly string[]
  readonly log: Log
}

/**
 * Returns the flags for `serve`. Throws UsageError for options that `serve` would refuse, so that
 * the node does not start without its functions.
 */
export function serveFlags(options: NodeOptions): string[] {
  const { functionsTrustProxy: proxies, functionsIdleMs, functionsUnconfined: unconfined } = options
  hostSettings({ proxies, unconfined }, '--functions-')
  return [
    `--idle=${functionsIdleMs}`,
    ...(proxies.length > 0 ? [`--trust-proxy=${proxies}`] : []),
    ...(unconfined ? ['--unconfined'] : []),
  ]
}

/**
 * Opens the shared port, and starts `serve` at the first function or the first caller. `serve`
 * inherits the listening socket, so callers wait in its backlog and none is refused. Resolves
 * when the port is open, or the first attempt to open it has failed.
 */
export async function serveBeside(node: LocalNode, beside: Beside): Promise<void> {
  const { listen, log } = beside
  const host = new HostProcess(node.directory, beside)
  // `beforeStop` is set before the first `await`, because `--stay-left` wraps it right after this
  // call.
  let stop = (): Promise<void> => host.stop()
  node.beforeStop = () => stop()
  // Bun and Deno cannot pass sockets to a child process.
  if ('Bun' in globalThis || 'Deno' in globalThis) return host.open()
  const server = createServer({ ...SOCKET_SETTINGS, pauseOnConnect: true })
  const address = { host: listen.host, port: listen.port ?? null }
  const shown = await listenShared(server, address).catch(() => null)
  // `serve` reports why the port cannot be opened, and is restarted until it can.
  if (shown === null) return host.start()
  const url = urlOf(shown, 'http')
  log('info', 'functions', { text: servedAt(url) })
  /** Returns false if the port has already been passed on or closed. */
  const wake = (caller?: Socket): boolean => {
    if (!server.listening) return false
    placeholder.retire()
    host.start(caller === undefined ? [server] : [server, caller], placeholder.wasEmpty)
    server.close()
    caller?.destroy()
    return true
  }
  const placeholder = new Placeholder({
    connect: () => node.client(),
    url,
    needed: wake,
  })
  server.on('connection', wake)
  node.wakeHost = wake
  stop = async () => {
    server.close()
    await Promise.all([placeholder.close(), host.stop()])
  }
}

/**
 * Returns the socket's file descriptor, for which Node has no public API. `spawn` needs it, because
 * its `stdio` option does not accept a server.
 */
function descriptorOf(socket: Server | Socket): number {
  return (socket as unknown as { _handle: { fd: number } })._handle.fd
}

/** Runs `serve`, and restarts it whenever it exits. */
class HostProcess {
  readonly #command: ReturnType<typeof ownCommand>
  readonly #log: Log
  #isOver = false
  #endOpening = (): void => {}
  #end = async (): Promise<void> => {}

  constructor(directory: string, { listen, flags, log }: Beside) {
    const host = listen.host.includes(':') ? `[${listen.host}]` : listen.host
    const address = listen.port === undefined ? host : `${host}:${listen.port}`
    this.#command = ownCommand('serve', '--data', directory, '--listen', address, ...flags)
    this.#log = log
  }

  /** Starts a host that opens the port by itself. Resolves when it has done so, or has failed. */
  open(): Promise<void> {
    return new Promise((resolve) => {
      this.#endOpening = resolve
      setTimeout(resolve, OPEN_MS_MAX).unref()
      this.start()
    })
  }

  /**
   * Starts `serve`, and retries after a failure, which must not end the node. A retry inherits no
   * sockets, and opens the port by itself.
   */
  start(sockets: readonly (Server | Socket)[] = [], wasEmpty = false): void {
    if (this.#isOver) return
    const again = (): void => {
      this.#endOpening()
      setTimeout(() => this.start(), RESTART_MS)
    }
    try {
      this.#spawn(sockets, wasEmpty).once('close', again)
    } catch (error) {
      this.#log('warn', 'functions', { text: (error as Error).message })
      again()
    }
  }

  #spawn(sockets: readonly (Server | Socket)[], wasEmpty: boolean): ChildProcess {
    const handover: Handover = { sockets: sockets.length, wasEmpty }
    const log = this.#log
    const child = spawn(...this.#command, {
      stdio: ['ignore', 'pipe', 'pipe', 'ipc', ...sockets.map(descriptorOf)],
      env: { ...process.env, [HANDOVER_ENV]: JSON.stringify(handover) },
    })
    const closed = new Promise<void>((resolve) => child.once('close', () => resolve()))
    for (const output of [child.stdout, child.stderr]) {
      // A process that has failed to start for lack of descriptors has no streams.
      if (!output) continue
      createInterface({ input: output }).on('line', (text) => {
        log('info', 'functions', { text })
        if (text.startsWith(SERVED_AT)) this.#endOpening()
      })
    }
    this.#end = async () => {
      child.kill()
      await closed
    }
    child.on('error', ({ message }) => log('warn', 'functions', { text: message }))
    return child
  }

  /** Resolves when the process has exited, so that another machine can take over its work. */
  stop(): Promise<void> {
    this.#isOver = true
    return this.#end()
  }
}
