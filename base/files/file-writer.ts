/** Writes to an open file without holding up the event loop, on every runtime. */
import fs from 'node:fs'

type Written = (failure: NodeJS.ErrnoException | null, count: number) => void

export interface FileWriter {
  /** Like `fs.writev`, it may write only a part. A sync of the descriptor covers that part. */
  write(pieces: readonly Uint8Array[], position: number, done: Written): void
  /**
   * Call it after the last write and its sync: on Deno it closes a file on the main thread, and a
   * network file system flushes then. The descriptor stays open.
   */
  release(): void
}

interface DenoFile {
  seekSync(position: number, whence: 0): number
  write(bytes: Uint8Array): Promise<number>
  close(): void
}

const { Deno } = globalThis as {
  Deno?: {
    open(path: string, options: { write: true }): Promise<DenoFile>
    openSync(path: string, options: { write: true }): DenoFile
  }
}

/**
 * With this flag of `open`, each write is as durable as after an fdatasync, which saves a wake-up
 * of a pool thread and one of the main thread. It is 0 where the caller must sync: on macOS the
 * flag leaves the bytes in the drive's cache, and `Deno.open` does not have it.
 */
export const DURABLE_WRITES: number =
  process.platform === 'linux' && Deno === undefined ? fs.constants.O_DSYNC : 0

/**
 * Call it right after `path` was opened as `fd`. Deno performs every write of node:fs on the main
 * thread, so there the file is opened once more, for Deno's own API.
 */
export async function openWriter(fd: number, path: string): Promise<FileWriter> {
  // With no descriptor left, a write on the main thread is better than a failed one.
  const file = Deno && (await Deno.open(path, { write: true }).catch(() => null))
  return file ? denoWriter(file) : nodeWriter(fd)
}

/** Like `openWriter`, for a caller that has opened the file on the main thread anyway. */
export function openWriterSync(fd: number, path: string): FileWriter {
  try {
    return Deno ? denoWriter(Deno.openSync(path, { write: true })) : nodeWriter(fd)
  } catch {
    return nodeWriter(fd)
  }
}

function nodeWriter(fd: number): FileWriter {
  return {
    write(pieces, position, done) {
      const [first] = pieces
      if (first && pieces.length === 1) fs.write(fd, first, 0, first.length, position, done)
      else fs.writev(fd, pieces, position, done)
    },
    release() {},
  }
}

function denoWriter(file: DenoFile): FileWriter {
  // The file has one position, so each write waits for the one before.
  let last: Promise<unknown> = Promise.resolve()
  return {
    write(pieces, position, done) {
      const bytes = (pieces.length === 1 && pieces[0]) || Buffer.concat(pieces)
      const written = last.then(() => {
        file.seekSync(position, 0)
        return file.write(bytes)
      })
      last = written.catch(() => {})
      written.then(
        (count) => done(null, count),
        (failure) => done(inNodeForm(failure), 0),
      )
    },
    release: () => void last.then(() => file.close()),
  }
}

/** Callers and users look for the code, such as ENOSPC, at the start of the message. */
function inNodeForm(cause: NodeJS.ErrnoException): NodeJS.ErrnoException {
  const { code, message } = cause
  if (code === undefined) return cause
  return Object.assign(new Error(`${code}: ${message}, write`, { cause }), { code })
}
