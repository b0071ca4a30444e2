/**
 * Where a command's bytes go: stdout or a local file. A failed write is an error, and leaves an
 * existing file untouched.
 */
import { randomUUID } from 'node:crypto'
import { constants, createWriteStream, fstatSync, rmSync } from 'node:fs'
import { access, readlink, realpath, stat } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { replaceFile } from './replace-file.js'

/** @typedef {AsyncIterable<Uint8Array> | Iterable<string>} Pieces */

/** @param {Pieces} pieces */
export async function toStdout(pieces) {
  // On a file, `process.stdout` ignores a short write, as a disk that fills up makes one.
  const stdout = fstatSync(1).isFile() ? createWriteStream('', { fd: 1 }) : process.stdout
  await pipeline(pieces, stdout).catch((error) => {
    // The reader has seen enough, as `head` does.
    if (error.code !== 'EPIPE') throw error
  })
}

/**
 * @param {Pieces} pieces
 * @param {string} name
 */
export async function toFile(pieces, name) {
  const old = await stat(name).catch((error) =>
    error.code === 'ENOENT' ? null : Promise.reject(error),
  )
  // A rename would replace a device or a pipe itself, and miss the reader of an open descriptor.
  const isSpecial = old?.isFile() === false || /^\/(dev\/(fd\/|std)|proc\/)/.test(name)
  if (isSpecial) return pipeline(pieces, createWriteStream(name))
  // A rename would also replace a write-protected file.
  if (old !== null) await access(name, constants.W_OK)
  const path = await followLinks(name)
  const temporary = join(dirname(path), `.files-${randomUUID()}.part`)
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
    process.once(signal, () => {
      rmSync(temporary, { force: true })
      process.kill(process.pid, signal)
    })
  }
  await replaceFile({ path, temporary, mode: old === null ? 0o666 : 0o600 }, async (file) => {
    for await (const piece of pieces) await file.writeFile(piece)
    if (old === null) return
    // Only root may give a file away.
    await file.chown(old.uid, old.gid).catch(() => file.chown(-1, old.gid).catch(() => {}))
    await file.chmod(old.mode & 0o777)
  })
}

/** Unlike `realpath`, also to a file that does not exist yet. */
async function followLinks(path) {
  const folder = await realpath(dirname(path))
  const target = await readlink(path).catch(() => null)
  return target === null ? path : followLinks(resolve(folder, target))
}
