/**
 * Seeded calls on a folder. The call of each step depends only on the seed and the step, and makes
 * at most one change, so a folder that was cut off is equal to another after some number of steps.
 */
import { createCipheriv, createHash } from 'node:crypto'
import fs from 'node:fs'

const FOLDERS = ['', 'd/', 'e/', 'd/e/']
const NAMES = ['a', 'b', 'c', 'd', 'e', '\xff\xfe', 'x'.repeat(255)]
const SIZES = [0, 1, 100, 4096, 5000, 131_072, 131_073, 400_000]

const hashOf = (bytes: Uint8Array | string) => createHash('md5').update(bytes).digest('hex')

function withFile<T>(path: Buffer, flags: string, use: (file: number) => T): T {
  const file = fs.openSync(path, flags)
  try {
    return use(file)
  } finally {
    fs.closeSync(file)
  }
}

/** Returns the call's name, and its result or the code of its error. */
export function callAt(root: string, seed: number, step: number): string {
  const dice = createHash('sha256').update(`${seed} ${step}`).digest()
  let used = 0
  const pick = <T>(all: readonly T[]): T => all[(dice[used++] as number) % all.length] as T
  const somePath = () => Buffer.from(`${root}/${pick(FOLDERS)}${pick(NAMES)}`, 'latin1')
  const path = somePath()
  const other = somePath()
  const offset = pick([...SIZES, 3_000_000])
  const size = pick(SIZES)
  const bytes = () =>
    createCipheriv('aes-256-ctr', dice, Buffer.alloc(16)).update(Buffer.alloc(size))
  const write = () => withFile(path, 'r+', (file) => fs.writeSync(file, bytes(), 0, size, offset))
  const create = () => fs.closeSync(fs.openSync(path, 'wx', 0o640))
  const calls = {
    create,
    'create again': create,
    write,
    'write again': write,
    append: () =>
      withFile(path, 'r+', () => withFile(path, 'a', (file) => fs.writeSync(file, bytes()))),
    truncate: () => fs.truncateSync(path, offset),
    read: () => hashOf(fs.readFileSync(path)),
    mkdir: () => fs.mkdirSync(Buffer.from(`${root}/${pick(FOLDERS)}${pick(['d', 'e'])}`), 0o750),
    rmdir: () => fs.rmdirSync(path),
    rename: () => fs.renameSync(path, other),
    link: () => fs.linkSync(path, other),
    symlink: () => fs.symlinkSync(Buffer.from(pick(NAMES), 'latin1'), path),
    chmod: () => fs.chmodSync(path, pick([0o700, 0o755, 0o1777])),
    list: () => fs.readdirSync(path, 'latin1').sort().join(),
    'too long': () => fs.mkdirSync(`${root}/${'y'.repeat(256)}`),
    'unlink while open': () =>
      withFile(path, 'r+', (file) => {
        if (fs.lstatSync(path).isSymbolicLink() || fs.fstatSync(file).nlink > 1)
          return fs.unlinkSync(path)
        fs.unlinkSync(path)
        fs.writeSync(file, bytes(), 0, size, offset)
        return `${fs.fstatSync(file).nlink} ${hashOf(fs.readFileSync(file))}`
      }),
    'rename over an open file': () =>
      withFile(other, 'r', (file) => {
        fs.renameSync(path, other)
        return hashOf(fs.readFileSync(file))
      }),
  }
  const name = pick(Object.keys(calls)) as keyof typeof calls
  try {
    return `${name}: ${calls[name]()}`
  } catch (error) {
    return `${name}: ${(error as NodeJS.ErrnoException).code}`
  }
}

/** Describes each entry in a line. With `isExact` that includes its inode number and times. */
export function treeOf(root: string, isExact = false, inner = ''): string[] {
  const at = (name: string) => Buffer.from(`${root}/${inner}${name}`, 'latin1')
  return fs
    .readdirSync(at(''), 'latin1')
    .sort()
    .flatMap((name) => {
      const found = fs.lstatSync(at(name), { bigint: true })
      const exact = isExact ? ` ${found.ino} ${found.mtimeNs} ${found.ctimeNs} ${found.nlink}` : ''
      const line = `${inner}${name} ${found.mode.toString(8)}${exact}`
      if (found.isDirectory()) return [line, ...treeOf(root, isExact, `${inner}${name}/`)]
      if (found.isSymbolicLink()) return `${line} ${fs.readlinkSync(at(name), 'latin1')}`
      return `${line} ${found.nlink} ${found.isFile() && hashOf(fs.readFileSync(at(name)))}`
    })
}
