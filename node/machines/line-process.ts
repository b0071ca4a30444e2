/**
 * Runs a child process that answers each request line with one line, and blocks the caller
 * meanwhile. A state machine is synchronous, but the pipes of `spawn` need the event loop. So this
 * file uses named pipes, and polls them.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { closeSync, constants, mkdtempSync, openSync, readSync, rmSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { systemPath } from '../../base/system-path.ts'
import { dataRoot } from '../../directory/directory.ts'

const NEWLINE = 0x0a
const LINE_BYTES_MAX = 256 * 1024 * 1024
/**
 * A write of up to this many bytes to a pipe is atomic (PIPE_BUF). That matters because Deno does
 * not report a partial write.
 */
const WRITE_BYTES_MAX = process.platform === 'linux' ? 4096 : 512
const PAUSE_MS_MIN = 0.01
const PAUSE_MS_MAX = 5
const NEVER_NOTIFIED = new Int32Array(new SharedArrayBuffer(4))

/** After an exception of `write` or `read` the caller must `kill` the process. */
export class LineProcess {
  readonly #child: ChildProcess
  readonly #input: number
  readonly #output: number
  readonly #timeoutMs: number
  readonly #buffer = Buffer.alloc(64 * 1024)

  /** `command` is a line for the shell. `timeoutMs` limits each `write` and each `read`. */
  constructor(command: string, timeoutMs: number) {
    const { own, theirs } = openPipes()
    this.#input = own.input
    this.#output = own.output
    this.#timeoutMs = timeoutMs
    const env = Object.entries(process.env).filter(([name]) => !name.startsWith('RAFT_P2P_'))
    this.#child = spawn('/bin/sh', ['-c', command], {
      stdio: [theirs.input, theirs.output, 'inherit'],
      env: Object.fromEntries(env),
      // The child gets its own process group, so that Ctrl-C does not end it before the node has
      // stopped.
      detached: true,
    })
    // Spawn errors are ignored here: a process that did not start has no output, so `read` throws.
    this.#child.on('error', () => {}).unref()
    closeSync(theirs.input)
    closeSync(theirs.output)
  }

  write(line: Uint8Array): void {
    const bytes = Buffer.concat([line, Uint8Array.of(NEWLINE)])
    const endMs = performance.now() + this.#timeoutMs
    for (let at = 0; at < bytes.length;) {
      const count = Math.min(bytes.length - at, WRITE_BYTES_MAX)
      at += this.#poll(endMs, () => writeSync(this.#input, bytes, at, count))
    }
  }

  /** Returns the next line without its newline. */
  read(): Buffer {
    const endMs = performance.now() + this.#timeoutMs
    const buffer = this.#buffer
    const parts: Buffer[] = []
    for (let total = 0; total <= LINE_BYTES_MAX;) {
      const count = this.#poll(endMs, () => readSync(this.#output, buffer, 0, buffer.length, null))
      if (count === 0) throw new Error('it ended')
      const part = Buffer.from(buffer.subarray(0, count))
      parts.push(part)
      total += count
      const end = part.indexOf(NEWLINE)
      if (end === count - 1) return Buffer.concat(parts, total - 1)
      if (end >= 0) throw new Error('it printed more than one line; print notes to stderr')
    }
    throw new Error(`it printed a line of more than ${LINE_BYTES_MAX} bytes`)
  }

  /** Kills the process group and closes the pipes. Call it only once. */
  kill(): void {
    const { pid, exitCode, signalCode } = this.#child
    try {
      // Do not signal a process that has exited: its id may have been reused.
      if (pid !== undefined && (exitCode ?? signalCode) === null) process.kill(-pid, 'SIGKILL')
    } catch {
      // The group is empty already.
    }
    closeSync(this.#input)
    closeSync(this.#output)
  }

  #poll(endMs: number, transfer: () => number): number {
    for (let pauseMs = PAUSE_MS_MIN; ; pauseMs = Math.min(1.5 * pauseMs, PAUSE_MS_MAX)) {
      try {
        return transfer()
      } catch (error) {
        const { code } = error as NodeJS.ErrnoException
        if (code === 'EPIPE') throw new Error('it ended')
        if (code !== 'EAGAIN') throw error
      }
      if (performance.now() > endMs) {
        throw new Error(`it printed no line within ${this.#timeoutMs} ms (--machine-timeout)`)
      }
      Atomics.wait(NEVER_NOTIFIED, 0, 0, pauseMs)
    }
  }
}

/** Descriptors for the input and the output of the process. */
type Ends = Readonly<Record<'input' | 'output', number>>

/** Tries several parent folders, because a container with a read-only root cannot write to /tmp. */
function makePipeFolder(): string {
  const parents = [tmpdir(), '/dev/shm', dataRoot()]
  for (const parent of parents) {
    try {
      return mkdtempSync(join(parent, 'raft-p2p-'))
    } catch (error) {
      const { code = '' } = error as NodeJS.ErrnoException
      if (!['EROFS', 'EACCES', 'ENOENT'].includes(code)) throw error
    }
  }
  throw new Error(
    `its pipes need a writable folder, but none of ${parents.join(', ')} is: set TMPDIR`,
  )
}

/**
 * Opens both pipes. The child's ends are blocking, as programs expect, and the node's ends are
 * non-blocking.
 */
function openPipes(): { readonly own: Ends; readonly theirs: Ends } {
  const { O_RDONLY, O_WRONLY, O_NONBLOCK } = constants
  const folder = makePipeFolder()
  try {
    const input = join(folder, 'input')
    const output = join(folder, 'output')
    execFileSync('mkfifo', [input, output], { env: { PATH: systemPath() } })
    // A pipe opens for writing only while it has a reader.
    const reader = openSync(input, O_RDONLY | O_NONBLOCK)
    const own = {
      input: openSync(input, O_WRONLY | O_NONBLOCK),
      output: openSync(output, O_RDONLY | O_NONBLOCK),
    }
    const theirs = { input: openSync(input, O_RDONLY), output: openSync(output, O_WRONLY) }
    closeSync(reader)
    return { own, theirs }
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}
