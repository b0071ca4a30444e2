/**
 * Passes on what the program prints, and reads it on the way. A terminal stays the program's own,
 * because programs behave differently without one.
 */
import { execFileSync } from 'node:child_process'
import { closeSync, constants, mkdtempDisposableSync, openSync } from 'node:fs'
import { Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { finished } from 'node:stream/promises'
import { readLines } from '../../hosting/printed-lines.ts'

/** Another process may hold a pipe open after the program has ended. */
const END_MS_MAX = 1000

function ignore(): void {}

export class OutputPipes implements AsyncDisposable {
  /** For the program's stdout and stderr. */
  readonly descriptors: readonly (number | 'inherit')[]
  readonly #readers: Socket[] = []

  /** The pipes of `spawn` are sockets, which a program could not open as /dev/stdout. */
  constructor(take: (line: string) => void) {
    using folder = mkdtempDisposableSync(join(tmpdir(), 'raft-p2p-'))
    this.descriptors = [process.stdout, process.stderr].map((own) => {
      if (own.isTTY) return 'inherit'
      const path = join(folder.path, `${own.fd}`)
      execFileSync('mkfifo', [path])
      const fd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK)
      const reader = new Socket({ fd, writable: false }).on('error', () => {})
      readLines(reader, take)
      // A full disk under the log must not end `run`.
      if (!own.listeners('error').includes(ignore)) own.on('error', ignore)
      reader.on('data', (bytes) => own.write(bytes, () => reader.resume()) || reader.pause())
      this.#readers.push(reader)
      return openSync(path, 'w')
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const one of this.descriptors) if (one !== 'inherit') closeSync(one)
    const signal = AbortSignal.timeout(END_MS_MAX)
    await Promise.allSettled(this.#readers.map((one) => finished(one, { signal })))
    for (const one of this.#readers) one.destroy()
  }
}
