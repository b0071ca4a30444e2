/** Deno's calls that read files, on top of `node:fs`. */
import fs from 'node:fs'
import process from 'node:process'

type Path = string | URL

const ERROR_NAMES = `NotFound PermissionDenied NotCapable AlreadyExists BadResource BrokenPipe Http
  ConnectionRefused ConnectionReset NotConnected AddrInUse InvalidData Interrupted TimedOut
  UnexpectedEof IsADirectory NotADirectory NotSupported AddrNotAvailable Busy ConnectionAborted
  FilesystemLoop NetworkUnreachable WouldBlock WriteZero`.split(/\s+/)
const errors = Object.fromEntries(
  ERROR_NAMES.map((name) => [
    name,
    class extends Error {
      override name = name
    },
  ]),
)
const BY_CODE: Readonly<Record<string, (typeof errors)[string] | undefined>> = {
  ENOENT: errors.NotFound,
  EISDIR: errors.IsADirectory,
  ENOTDIR: errors.NotADirectory,
}

function withDenoErrors<T>(call: (path: Path) => T): (path: Path) => T {
  return (path) => {
    try {
      return call(path)
    } catch (error) {
      const { code = '', message } = error as NodeJS.ErrnoException
      throw Object.assign(new (BY_CODE[code] ?? Error)(message), { code })
    }
  }
}

function kindOf(entry: fs.Stats | fs.Dirent): object {
  return { isFile: entry.isFile(), isDirectory: entry.isDirectory(), isSymlink: false }
}

const statSync = withDenoErrors((path) => {
  const stats = fs.statSync(path)
  const { size, mode, mtime } = stats
  return { ...kindOf(stats), size, mode, mtime, atime: null, birthtime: null }
})
const readFileSync = withDenoErrors((path) => new Uint8Array(fs.readFileSync(path)))
const readTextFileSync = withDenoErrors((path) => fs.readFileSync(path, 'utf8'))
const readDirSync = withDenoErrors((path) =>
  fs.readdirSync(path, { withFileTypes: true }).map((one) => ({ name: one.name, ...kindOf(one) })),
)
const stat = async (path: Path): Promise<object> => statSync(path)

async function open(path: Path, { write = false, append = false } = {}): Promise<object> {
  if (write || append) throw new Error(`${path} cannot be written: a server's files are read-only`)
  // A folder can be opened, but not read.
  statSync(path)
  let content: Uint8Array<ArrayBuffer> | undefined
  let at = 0
  const bytes = (): Uint8Array<ArrayBuffer> => {
    content ??= readFileSync(path)
    return content
  }
  const readSync = (into: Uint8Array): number | null => {
    if (at >= bytes().length) return null
    const piece = bytes().subarray(at, at + into.length)
    into.set(piece)
    at += piece.length
    return piece.length
  }
  const seekSync = (offset: number | bigint, from: 0 | 1 | 2): number => {
    at = ([0, at, bytes().length] as const)[from] + Number(offset)
    return at
  }
  return {
    get readable(): ReadableStream {
      return new Blob([bytes().subarray(at)]).stream()
    },
    readSync,
    seekSync,
    read: async (into: Uint8Array) => readSync(into),
    seek: async (offset: number | bigint, from: 0 | 1 | 2) => seekSync(offset, from),
    stat: () => stat(path),
    statSync: () => statSync(path),
    close() {},
    [Symbol.dispose]() {},
  }
}

export const DENO_FILES = {
  errors,
  open,
  stat,
  statSync,
  readFileSync,
  readTextFileSync,
  readDirSync,
  lstat: stat,
  lstatSync: statSync,
  SeekMode: { Start: 0, Current: 1, End: 2 },
  cwd: (): string => process.cwd(),
  readFile: async (path: Path): Promise<Uint8Array> => readFileSync(path),
  readTextFile: async (path: Path): Promise<string> => readTextFileSync(path),
  realPath: async (path: Path): Promise<unknown> => withDenoErrors(fs.realpathSync)(path),
  async *readDir(path: Path): AsyncGenerator<object> {
    yield* readDirSync(path)
  },
}
