/**
 * The folder of an export. Each file is written in a scratch folder, synced, and then renamed, so a
 * file under its final name is complete. No symbolic link below the root is followed. The root is
 * private, so another user cannot create a link between a check and a write.
 */
import { createHash, randomUUID } from 'node:crypto'
import * as fs from 'node:fs'
import { open } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { CommandError } from '../../base/command-error.ts'
import { unlessUnsupported } from '../../base/files/unsupported.ts'
import { syncFolder } from '../../objects/chunks/chunk-files.ts'

/** The subfolder with the data for resuming. It is removed when the export is complete. */
export const UNFINISHED = '.unfinished'
const SCRATCH = 'scratch-'
/** The error codes with which a file system such as FAT refuses a name. */
const REFUSED_NAME = ['EINVAL', 'EILSEQ', 'ENAMETOOLONG', 'ENOENT', 'EISDIR', 'ENOTDIR']
const WRITE_BYTES = 2 ** 18

export type Content = AsyncIterable<Uint8Array | string> | Iterable<Uint8Array | string>

/** A completely written file in the scratch folder. */
export interface Draft {
  readonly file: string
  readonly size: number
  readonly sha256: string
}

export class ExportFolder {
  readonly root: string
  /** Whether the folder had no exported file when it was opened. */
  readonly isEmpty: boolean
  readonly #scratch: string
  readonly #signal: AbortSignal
  readonly #folders = new Set(['.'])
  #uid = 0

  /** The folder must be absent, be empty, or hold an unfinished export. */
  constructor(given: string, signal: AbortSignal) {
    this.#signal = signal
    fs.mkdirSync(given, { recursive: true, mode: 0o700 })
    this.root = fs.realpathSync(given)
    const found = fs.readdirSync(this.root).filter((name) => name !== 'lost+found')
    this.isEmpty = found.every((name) => name === UNFINISHED)
    if (!this.isEmpty && !found.includes(UNFINISHED))
      throw new CommandError(
        'not-empty',
        `${given} must be empty or hold an unfinished export, but has ${found[0]}`,
        'Name a new folder',
      )
    this.#makePrivate()
    this.makeFolder(UNFINISHED)
    // Remove old scratch folders. Another export that still runs in this folder then fails at its
    // next file, so two exports never write at once.
    const work = join(this.root, UNFINISHED)
    for (const name of fs.readdirSync(work))
      if (name.startsWith(SCRATCH)) fs.rmSync(join(work, name), { recursive: true, maxRetries: 5 })
    this.#scratch = fs.mkdtempSync(join(work, SCRATCH))
  }

  /** Returns an unused path in the scratch folder. */
  scratchPath(): string {
    return join(this.#scratch, randomUUID())
  }

  async draft(content: Content): Promise<Draft> {
    const file = this.scratchPath()
    const hash = createHash('sha256')
    const handle = await open(file, 'wx', 0o600)
    let size = 0
    try {
      for await (const bytes of gathered(content)) {
        this.#signal.throwIfAborted()
        hash.update(bytes)
        size += bytes.length
        await handle.writeFile(bytes)
      }
      await handle.sync().catch(unlessUnsupported)
    } catch (error) {
      fs.rmSync(file, { force: true })
      throw error
    } finally {
      await handle.close()
    }
    return { file, size, sha256: hash.digest('hex') }
  }

  /** Writes or replaces a file with a fixed name, such as the manifest. */
  async write(path: string, content: Content): Promise<Draft> {
    const draft = await this.draft(content)
    fs.renameSync(draft.file, join(this.root, path))
    return draft
  }

  /**
   * Moves a draft to its path. Returns false if the file system refuses the path, or has a
   * different file there. That can happen if it treats more names as equal than `Names` does, as
   * FAT does with "a" and "a.".
   */
  async place(draft: Draft, path: string): Promise<boolean> {
    if (!this.makeFolder(dirname(path))) return false
    try {
      if (this.#statOf(path) && (await this.hashOf(path)) !== draft.sha256) return false
      fs.renameSync(draft.file, join(this.root, path))
      return true
    } catch (error) {
      return this.#unlessRefused(error)
    }
  }

  /** Moves a folder from the scratch folder to its path, in place of that of an earlier run. */
  placeFolder(from: string, path: string): void {
    this.makeFolder(dirname(path))
    if (this.#statOf(path)) fs.rmSync(join(this.root, path), { recursive: true })
    fs.renameSync(from, join(this.root, path))
  }

  /** Returns false if the file system refuses the path, or has a file there. */
  makeFolder(path: string): boolean {
    let inner = ''
    try {
      for (const name of path.split('/')) {
        inner = join(inner, name)
        const found = this.#statOf(inner)
        if (found === undefined) fs.mkdirSync(join(this.root, inner), 0o700)
        else if (!found.isDirectory()) return false
        this.#folders.add(inner)
      }
      return true
    } catch (error) {
      return this.#unlessRefused(error)
    }
  }

  /** Returns the absolute path of a regular file, or null if there is none. */
  fileAt(path: string): string | null {
    const isFile = this.makeFolder(dirname(path)) && this.#statOf(path)?.isFile()
    return isFile ? join(this.root, path) : null
  }

  async hashOf(path: string): Promise<string | null> {
    const file = this.fileAt(path)
    if (file === null) return null
    const hash = createHash('sha256')
    for await (const bytes of fs.createReadStream(file, { signal: this.#signal }))
      hash.update(bytes)
    return hash.digest('hex')
  }

  remove(path: string): void {
    const file = this.fileAt(path)
    if (file !== null) fs.rmSync(file)
  }

  /** Makes the names of all files so far durable. */
  async sync(): Promise<void> {
    for (const path of this.#folders)
      await syncFolder(join(this.root, path)).catch(unlessUnsupported)
    this.#folders.clear()
    this.#folders.add('.')
  }

  /**
   * Removes the scratch folder. If the export is complete, it also removes the data for resuming.
   */
  close({ isWhole }: { readonly isWhole: boolean }): void {
    const work = dirname(this.#scratch)
    // Rename before deleting, so that a crash cannot leave half of the data for resuming.
    if (isWhole) fs.renameSync(work, `${work}.done`)
    fs.rmSync(isWhole ? `${work}.done` : this.#scratch, { recursive: true, force: true })
    if (fs.existsSync(work) && fs.readdirSync(work).length === 0) fs.rmdirSync(work)
  }

  /**
   * Checks that this user owns the root, and makes it private. A network share may map the user to
   * another uid, so the expected owner is read from a newly created folder.
   */
  #makePrivate(): void {
    const probe = fs.mkdtempSync(join(this.root, SCRATCH))
    const { uid } = fs.lstatSync(probe)
    fs.rmdirSync(probe)
    if (fs.statSync(this.root).uid !== uid)
      throw new CommandError(
        'unsafe',
        `${this.root} must belong to this user, but belongs to another one`,
        'Name a new folder',
      )
    this.#uid = uid
    try {
      fs.chmodSync(this.root, 0o700)
    } catch (error) {
      // Ignore a file system without permissions, such as FAT. It has no symbolic links either.
      if ((error as NodeJS.ErrnoException).code !== 'EPERM') unlessUnsupported(error as Error)
    }
  }

  #statOf(path: string): fs.Stats | undefined {
    const found = fs.lstatSync(join(this.root, path), { throwIfNoEntry: false })
    // The files of a volume keep their owners. The folder above them is the export's own.
    const isOwn = found?.uid === this.#uid || path.startsWith('volumes/')
    if (found === undefined || (!found.isSymbolicLink() && isOwn)) return found
    throw new CommandError(
      'unsafe',
      `${join(this.root, path)} must be the export's own, but is a link or another user's`,
      'Remove it, and repeat the export',
    )
  }

  #unlessRefused(error: unknown): false {
    const { code = '' } = error as NodeJS.ErrnoException
    if (REFUSED_NAME.includes(code) && fs.existsSync(this.#scratch)) return false
    throw error
  }
}

/** Joins small pieces, such as lines, into larger ones, to save write calls. */
async function* gathered(content: Content): AsyncGenerator<Uint8Array> {
  const pieces: Uint8Array[] = []
  let size = 0
  for await (const piece of content) {
    pieces.push(typeof piece === 'string' ? Buffer.from(piece) : piece)
    size += piece.length
    if (size < WRITE_BYTES) continue
    yield Buffer.concat(pieces.splice(0))
    size = 0
  }
  yield Buffer.concat(pieces)
}
