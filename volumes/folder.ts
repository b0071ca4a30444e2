/**
 * The folder that the user names with `--volume`. The program sees the volume there. All other
 * processes see one entry, which holds this machine's copy:
 *
 *   raft-p2p-volume/id          the volume that the copy is of
 *   raft-p2p-volume/importing   fingerprints of the first run's files, until they are stored and moved
 *   raft-p2p-volume/contents/   the contents of the files, by inode number
 *   raft-p2p-volume/checkpoint  the rest of the copy, as of its last use (log/checkpoint.ts)
 *   raft-p2p-volume/incoming/   files of the cluster that a restore is about to apply
 *   raft-p2p-volume/covers/     what the mounts of the program need (program/covers.ts)
 *   raft-p2p-volume/originals/  what the folder had before the first run
 */

import { createHash } from 'node:crypto'
import fs from 'node:fs'
import { dirname } from 'node:path'
import { CommandError } from '../base/command-error.ts'
import { acquireLock, type DirectoryLock } from '../directory/lock.ts'
import { nodeDisk } from '../directory/node-disk.ts'
import { Contents } from './copy/contents.ts'
import type { LocalCopy } from './copy/local-copy.ts'
import { below, type ImportOptions, importFiles } from './import.ts'
import { Turns } from './turns.ts'

const OWN = 'raft-p2p-volume'
/** ext4 makes the second one at the top of a disk. */
const NOT_THE_USERS = [OWN, 'lost+found']

/** Returns the folder of a `--volume` within which this absolute path lies, or null. */
export function volumeFolderAbove(path: string): string | null {
  const parent = dirname(path)
  if (parent === path) return null
  return fs.existsSync(`${parent}/${OWN}`) ? parent : volumeFolderAbove(parent)
}

export class VolumeFolder {
  readonly path: string
  readonly originals: string
  readonly incoming: string
  readonly covers: string
  readonly contents: Contents
  readonly #name: string
  readonly #own: string
  readonly #lock: DirectoryLock

  static async open(given: string, name: string): Promise<VolumeFolder> {
    fs.mkdirSync(given, { recursive: true })
    const path = fs.realpathSync(given)
    fs.mkdirSync(`${path}/${OWN}`, { recursive: true, mode: 0o700 })
    const lock = await acquireLock(nodeDisk, `${path}/${OWN}`).catch((error) => {
      if (error.code !== 'locked') throw error
      throw new CommandError(
        'locked',
        `another \`run\` uses ${path}`,
        'Stop it, or name another folder',
      )
    })
    return new VolumeFolder(path, name, lock)
  }

  private constructor(path: string, name: string, lock: DirectoryLock) {
    this.path = path
    this.#name = name
    this.#own = `${path}/${OWN}`
    this.#lock = lock
    this.originals = `${this.#own}/originals`
    this.incoming = `${this.#own}/incoming`
    this.covers = `${this.#own}/covers`
    this.contents = new Contents(`${this.#own}/contents`)
  }

  get hasFiles(): boolean {
    return this.#entries().length > 0
  }

  /** Returns an entry that another process has made beside the copy, if there is one. */
  get stray(): string | undefined {
    const isJoined = this.#volumeId !== null && !fs.existsSync(`${this.#own}/importing`)
    const [name] = isJoined ? this.#entries() : []
    return name && `${below(Buffer.from(this.path), name)}`
  }

  get checkpoint(): Buffer | null {
    const path = `${this.#own}/checkpoint`
    return fs.existsSync(path) ? fs.readFileSync(path) : null
  }

  set checkpoint(bytes: Buffer | null) {
    if (bytes === null) fs.rmSync(`${this.#own}/checkpoint`, { force: true })
    else this.#write('checkpoint', bytes)
  }

  /** Throws unless the folder may hold a copy of the volume, which does not exist yet. */
  requireUnused(): void {
    const isUnfinished = fs.existsSync(`${this.#own}/importing`) && !fs.existsSync(this.originals)
    if (this.#volumeId !== null && !isUnfinished) throw this.#foreign()
  }

  /**
   * Makes the folder a copy of the existing volume, or throws. Returns whether it has moved the
   * files of the first run to `originals`.
   */
  async join(volumeId: string, signal: AbortSignal): Promise<boolean> {
    const importing = `${this.#own}/importing`
    const isOwn = this.#volumeId === volumeId
    if (isOwn && !fs.existsSync(importing)) return false
    if (!isOwn) this.requireUnused()
    const entries = this.#entries()
    // An entry that has changed since it was read is not what the cluster has.
    const imported = isOwn ? fs.readFileSync(importing, 'utf8') : ''
    const known = new Set(imported.split('\n'))
    for (const name of entries) {
      if (imported !== '' && known.has(await this.#fingerprintOf(name, signal))) continue
      throw new CommandError(
        'not-empty',
        `the volume ${this.#name} exists, so ${this.path} must be empty, but it has ${Buffer.from(name, 'latin1')}`,
        "To use the cluster's files, move these away or name an empty folder. To keep these instead, give `run` a new name",
      )
    }
    for (const name of entries) {
      fs.mkdirSync(this.originals, { recursive: true })
      const target = below(Buffer.from(this.originals), name)
      if (fs.lstatSync(target, { throwIfNoEntry: false }))
        throw new CommandError('not-empty', `${target} is in the way`, 'Move it away')
      fs.renameSync(below(Buffer.from(this.path), name), target)
    }
    if (!isOwn) this.#write('id', volumeId)
    fs.rmSync(importing, { force: true })
    return entries.length > 0
  }

  /** Reads the folder's files into a new copy. They stay where they are until `join`. */
  async import(volumeId: string, options: ImportOptions, signal: AbortSignal): Promise<LocalCopy> {
    const fingerprints = await this.#fingerprints(signal)
    this.#write('importing', fingerprints)
    this.#write('id', volumeId)
    this.contents.removeAllBut(() => false)
    const source = { root: this.path, names: this.#entries(), contents: this.contents }
    const copy = await importFiles(source, options, signal)
    if ((await this.#fingerprints(signal)) === fingerprints) return copy
    throw new CommandError(
      'io',
      `the files of ${this.path} must not change while they are read, but have. No volume was created`,
      'Stop the program that writes them, and run this line again',
    )
  }

  async close(): Promise<void> {
    this.contents.close()
    await this.#lock.release()
    // A folder that was refused is left as it was.
    if (this.#volumeId === null && !fs.existsSync(this.originals))
      fs.rmSync(this.#own, { recursive: true, force: true })
  }

  get #volumeId(): string | null {
    return fs.existsSync(`${this.#own}/id`) ? fs.readFileSync(`${this.#own}/id`, 'utf8') : null
  }

  #entries(): string[] {
    return fs.readdirSync(this.path, 'latin1').filter((name) => !NOT_THE_USERS.includes(name))
  }

  async #fingerprints(signal: AbortSignal): Promise<string> {
    const all = []
    for (const name of this.#entries().sort()) all.push(await this.#fingerprintOf(name, signal))
    return all.join('\n')
  }

  /** Hashes the names, sizes and dates of an entry and of all that is below it. */
  async #fingerprintOf(name: string, signal: AbortSignal): Promise<string> {
    const hash = createHash('sha256')
    const turns = new Turns(signal)
    const add = async (path: Buffer): Promise<void> => {
      const found = fs.lstatSync(path)
      hash.update(path).update(`\0${found.mode} ${found.size} ${found.mtimeMs}\0`)
      for (const inner of found.isDirectory() ? fs.readdirSync(path, 'latin1').sort() : [])
        await add(below(path, inner))
      if (turns.isDue) await turns.next()
    }
    await add(below(Buffer.from(this.path), name))
    return hash.digest('hex')
  }

  #write(name: string, content: string | Buffer): void {
    const path = `${this.#own}/${name}`
    const file = fs.openSync(`${path}.new`, 'w')
    try {
      fs.writeFileSync(file, content)
      fs.fsyncSync(file)
    } finally {
      fs.closeSync(file)
    }
    fs.renameSync(`${path}.new`, path)
  }

  #foreign(): CommandError {
    return new CommandError(
      'not-empty',
      `${this.path} holds the copy of a volume that this cluster does not have under the name ${this.#name}`,
      'Check the name and the cluster, or name an empty folder',
    )
  }
}
