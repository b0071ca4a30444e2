/**
 * Starts and ends one workerd process for the host, together with the private folder in which it
 * works.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync } from 'node:fs'
import { type IncomingMessage, request } from 'node:http'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { invariant } from '../../base/pure/assert.ts'
import { systemPath } from '../../base/system-path.ts'
import { readLines } from '../../hosting/printed-lines.ts'
import { childEnvironment } from '../child-command.ts'
import { killFirstWhenShort } from '../memory-shortage.ts'
import { isLastReleaseWorkerd } from './binary.ts'
import { withSystemStore } from './config/authorities.ts'
import { type Struct, writeConfig } from './config/capnp.ts'
import { CONTROL_SOCKET, type Plan } from './config/config.ts'
import { FileGuard } from './folder/file-guard.ts'
import { WorkFolder } from './folder/work-folder.ts'
import type { Output } from './output.ts'

export interface Launch {
  readonly binary: string
  readonly plan: Plan
  readonly cluster?: Struct | undefined
  readonly output: Output
}

/**
 * workerd does not end with its parent. So a subshell waits until the pipe from the parent closes,
 * even by kill -9, and then kills workerd and removes its folder. The pid cannot have been reused,
 * because it names the subshell's process group.
 */
const WITH_LIFELINE =
  'exec 3<&0; (read _ <&3; kill -9 $$; rm -rf "$0" || rm -rf "$0") >/dev/null 2>&1 & exec "$@" 3<&- 4>&1 </dev/null'
const START_MS_MAX = 15_000

export class WorkerdChild {
  readonly files = new FileGuard((path) =>
    this.fail(`its working file ${path} has vanished, or was overwritten`),
  )
  /**
   * Resolves with the reason why the process ended, which is empty if it was stopped as no longer
   * needed.
   */
  readonly ended: Promise<string>
  readonly #end: (reason: string) => void
  #folder: WorkFolder | null = null
  readonly #failure = new AbortController()
  #child: ChildProcess | null = null
  #sockets: Plan['sockets'] = new Map()
  #problem: string | null = null

  constructor() {
    const { promise, resolve } = Promise.withResolvers<string>()
    this.#end = resolve
    this.ended = promise.finally(() => {
      this.files.close()
      // The removal is not awaited, because thousands of files take seconds, which would delay a
      // takeover.
      void this.#folder?.remove()
    })
  }

  /** Creates the folder. Call it first. */
  makeFolder(parent: string): void {
    if (this.#problem !== null) throw new Error(this.#problem)
    this.#folder = new WorkFolder(parent)
  }

  get folder(): WorkFolder {
    invariant(this.#folder !== null, 'the folder must be made before it is used')
    return this.#folder
  }

  /** It aborts when the working files have failed. Nothing that the process sent counts then. */
  get failed(): AbortSignal {
    return this.#failure.signal
  }

  /** Resolves when the process answers. Rejects with its errors. */
  async start({ binary, plan, cluster, output }: Launch): Promise<void> {
    if (this.#problem !== null) throw new Error(this.#problem)
    const folder = this.folder.path
    const configs = join(folder, 'config')
    mkdirSync(configs)
    const path = writeConfig(configs, { ...plan.config, cluster })
    const command = [binary, 'serve', path, '--experimental', '--verbose', '--control-fd=4']
    // The code in inside/ counts a function's work, and resets its objects, in a single isolate.
    if (!isLastReleaseWorkerd()) command.push('--multithreaded=off')
    const child = spawn('/bin/sh', ['-c', WITH_LIFELINE, folder, ...command], {
      cwd: folder,
      env: {
        ...withSystemStore(childEnvironment(), folder),
        PATH: systemPath(),
        TZ: 'UTC',
        TMPDIR: folder,
      },
      detached: true,
    })
    this.#child = child
    killFirstWhenShort(child.pid)
    this.#sockets = plan.sockets
    child.on('error', ({ message }) => this.#end(message))
    child.once('close', (code, signal) => {
      child.stdin.destroy()
      this.#end(
        this.#problem ?? (output.startErrors || `it ended with ${signal ?? `code ${code}`}`),
      )
    })
    for (const input of [child.stdout, child.stderr]) {
      readLines(input, (line, isCut) => output.add(line, isCut))
    }
    const late = setTimeout(
      () => this.kill(`it did not start within ${START_MS_MAX / 1000} s`),
      START_MS_MAX,
    )
    const started = async (): Promise<null> => {
      await output.listening
      await this.ask('/ping')
      return null
    }
    const reason = await Promise.race([started().catch(() => this.ended), this.ended])
    clearTimeout(late)
    // The configuration holds the function's secrets.
    rmSync(configs, { recursive: true, force: true })
    if (reason !== null) throw new Error(reason)
    output.started()
  }

  /**
   * Returns the path of an entry's socket, or null if the function has no such entry. An *entry* is
   * something that the host can call, such as an exported entrypoint (config/config.ts).
   */
  socketOf(entry: string): string | null {
    const name = this.#sockets.get(entry)
    return name === undefined ? null : join(this.folder.shortPath, name)
  }

  /** Sends a request to inside/control.ts. Rejects with the text and `status` of its error. */
  async ask(path: string, body: string | Uint8Array = ''): Promise<Buffer> {
    const answer = await this.open(path, body)
    const status = answer.statusCode
    const bytes = await buffer(answer)
    if (status !== 200) throw Object.assign(new Error(`${bytes}`), { status })
    return bytes
  }

  /** Like `ask`, but resolves when the answer begins, whatever its status. */
  open(path: string, body: string | Uint8Array = ''): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      const socketPath = join(this.folder.shortPath, CONTROL_SOCKET)
      request({ socketPath, method: 'POST', path, agent: false }, resolve)
        .on('error', reject)
        .end(body)
    })
  }

  /**
   * Returns the process's memory, and is called each second. Reading /proc never waits for a disk,
   * so it is done synchronously: the thread pool would wake the host for each step of the read.
   */
  async residentMb(): Promise<number> {
    const pid = `${this.#child?.pid}`
    const kilobytes =
      process.platform === 'linux'
        ? /VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]
        : (await promisify(execFile)('ps', ['-o', 'rss=', '-p', pid])).stdout
    return Number(kilobytes) / 1024
  }

  fail(problem: string): void {
    this.#failure.abort(new Error('the working files of the function have failed on this node'))
    this.kill(problem)
  }

  /**
   * Asks the process to release its Durable Objects to other instances. It keeps running while it
   * has a connection.
   */
  release(): void {
    this.#child?.kill('SIGTERM')
  }

  kill(problem = ''): void {
    this.#problem ??= problem
    if (this.#child !== null) return void this.#child.kill('SIGKILL')
    this.#end(this.#problem)
  }
}
