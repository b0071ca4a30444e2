/**
 * `raft-p2p join --functions`: runs `raft-p2p serve` as a child process for as long as the node
 * runs. A separate process keeps functions from delaying heartbeats.
 */
import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import type { NodeOptions } from '../../options/config.ts'
import type { Log } from '../../options/log.ts'
import { hostSettings } from '../functions/host-settings.ts'
import { ownCommand } from '../own-command.ts'

const RESTART_MS = 1000

export interface Beside {
  /** The data directory of the node. */
  readonly directory: string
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
 * Starts `serve`, and restarts it whenever it exits. Returns a function that stops it and resolves
 * when it has exited, so that another machine can take over its work.
 */
export function serveBeside({ directory, listen, flags, log }: Beside): () => Promise<void> {
  const host = listen.host.includes(':') ? `[${listen.host}]` : listen.host
  const address = listen.port === undefined ? host : `${host}:${listen.port}`
  let isOver = false
  let end = async (): Promise<void> => {}
  const start = (): void => {
    if (isOver) return
    const [file, args] = ownCommand('serve', '--data', directory, '--listen', address, ...flags)
    const child = spawn(file, args, { stdio: ['ignore', 'pipe', 'pipe', 'ipc'] })
    const closed = new Promise<void>((resolve) => child.once('close', () => resolve()))
    for (const output of [child.stdout, child.stderr]) {
      if (output === null) continue
      createInterface({ input: output }).on('line', (text) => log('info', 'functions', { text }))
    }
    end = async () => {
      child.kill()
      await closed
    }
    child.on('error', ({ message }) => log('warn', 'functions', { text: message }))
    child.once('close', () => setTimeout(start, RESTART_MS))
  }
  start()
  return () => {
    isOver = true
    return end()
  }
}
