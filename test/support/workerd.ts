/**
 * Runs modules on workerd, the runtime of Cloudflare Workers, which is the reference for deployed
 * functions. It uses loopback only.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'

export interface Worker {
  readonly code: string
  /** A script with `addEventListener`, not a module. */
  readonly isServiceWorker?: boolean
  readonly vars?: Readonly<Record<string, string>>
  /** For each KV binding, the name of the worker that stores its keys. */
  readonly kv?: Readonly<Record<string, string>>
}

export interface Workerd {
  readonly pid: number
  /** On 127.0.0.1, for each worker. */
  readonly ports: Readonly<Record<string, number>>
  readonly stop: () => Promise<void>
}

export const COMPATIBILITY_DATE = '2026-12-01'

export async function startWorkerd(workers: Readonly<Record<string, Worker>>): Promise<Workerd> {
  const binary: string = createRequire(import.meta.url)('workerd').default
  const folder = mkdtempSync(join(tmpdir(), 'workerd-'))
  for (const [name, { code }] of Object.entries(workers)) writeFileSync(join(folder, name), code)
  writeFileSync(join(folder, 'config.capnp'), configOf(workers))
  const child = spawn(binary, ['serve', 'config.capnp', '--control-fd', '3', '--experimental'], {
    cwd: folder,
    stdio: ['ignore', 'ignore', 'pipe', 'pipe'],
  })
  process.once('exit', () => child.kill('SIGKILL'))
  let printed = ''
  child.stderr?.on('data', (chunk) => {
    printed = (printed + chunk).slice(-4000)
  })
  const closed = once(child, 'close')
  const stop = async (): Promise<void> => {
    child.kill('SIGKILL')
    await closed
    rmSync(folder, { recursive: true })
  }
  const ports: Record<string, number> = {}
  for await (const line of createInterface({ input: child.stdio[3] as Readable })) {
    const { event, socket, port } = JSON.parse(line)
    if (event === 'listen') ports[socket] = port
    if (Object.keys(workers).every((name) => name in ports)) {
      return { pid: child.pid as number, ports, stop }
    }
  }
  await stop()
  throw new Error(`workerd did not start:\n${printed}`)
}

function configOf(workers: Readonly<Record<string, Worker>>): string {
  const services = Object.entries(workers).map(
    ([name, { isServiceWorker, vars = {}, kv = {} }]) => {
      const bindings = [
        ...Object.entries(vars).map(([key, text]) => `(name = "${key}", text = "${text}")`),
        ...Object.entries(kv).map(([key, store]) => `(name = "${key}", kvNamespace = "${store}")`),
      ]
      const code = isServiceWorker
        ? `serviceWorkerScript = embed "${name}"`
        : `modules = [(name = "worker.js", esModule = embed "${name}")]`
      return `(name = "${name}", worker = (${code}, bindings = [${bindings}],
      compatibilityDate = "${COMPATIBILITY_DATE}", compatibilityFlags = ["enable_request_signal"]))`
    },
  )
  const sockets = Object.keys(workers).map(
    (name) => `(name = "${name}", address = "127.0.0.1:0", http = (), service = "${name}")`,
  )
  return `using Workerd = import "/workerd/workerd.capnp";
    const config :Workerd.Config = (
      services = [${services}, (name = "internet", network = (allow = ["127.0.0.0/8"]))],
      sockets = [${sockets}]);`
}
