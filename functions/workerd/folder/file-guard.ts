/**
 * Notices when another program deletes a working file of workerd, which never checks for that. It
 * closes the database of an idle object, opens a missing one as empty, and stores that in its
 * bucket.
 *
 * workerd also deletes databases itself. These are the cases for the file `ID.sqlite`:
 *
 *   deleted by     how it shows
 *   a takeover     the instance has claimed the object in its bucket before (`claimed`)
 *   `deleteAll()`  `ID.sqlite-wal` has gone a moment before, and a new database follows at once
 *   anything else  the file is lost
 */
import { existsSync, type FSWatcher, readdirSync, statSync, watch } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { FOLDERS } from '../config/config.ts'

const DATABASE = /^([\da-f]{64})\.sqlite(-wal)?$/
/** workerd creates and deletes files of these names as it runs. */
const TRANSIENT = /^[\da-f]{64}\.|-(wal|shm|journal)$/
/** A database without a table has one page. */
const EMPTY_BYTES_MAX = 4096
/** The steps of `deleteAll()` are at most this far apart. */
const RESET_MS_MAX = 1000
const POLL_MS = 5

interface Database {
  readonly path: string
  readonly identity: string
  /** When its WAL was last created or deleted. */
  walMs: number
  /** The identity of its WAL at that time, if it had one. */
  wal: string | undefined
}

export class FileGuard {
  readonly #lost: (path: string) => void
  readonly #watchers: FSWatcher[] = []
  /** The databases that may hold data, by the ids of their objects. */
  readonly #databases = new Map<string, Database>()

  constructor(lost: (path: string) => void) {
    this.#lost = lost
  }

  /** Watches the folder of a process that has started. Throws if the system has no watch left. */
  watch(root: string): void {
    for (const folder of this.#watchFolder(join(root, FOLDERS.objects)))
      this.#watchFolder(folder, true)
    this.#watchFolder(root)
    const folders = [join(root, FOLDERS.assets)]
    for (const folder of folders) folders.push(...this.#watchFolder(folder))
  }

  close(): void {
    for (const watcher of this.#watchers.splice(0)) watcher.close()
    this.#databases.clear()
  }

  /** The instance is going to replace the object's files with those of its bucket. */
  claimed(id: string): void {
    this.#databases.delete(id)
  }

  /**
   * Resolves when the object's database is the known one, or has been reported as lost. A write
   * must wait for this, because it may arrive before the event.
   */
  async confirm(id: string): Promise<void> {
    for (let waitedMs = 0; ; waitedMs += POLL_MS) {
      const known = this.#databases.get(id)
      if (known === undefined || known.identity === fileAt(known.path)?.identity) return
      if (waitedMs >= RESET_MS_MAX) return this.#lost(known.path)
      await pause(POLL_MS)
    }
  }

  /** Returns the folders in it. */
  #watchFolder(folder: string, hasDatabases = false): string[] {
    const fixed = new Set<string>()
    const changed = (name: string): void => {
      const path = join(folder, name)
      if (fixed.has(name) && !existsSync(path)) this.#lost(path)
      const [, id, wal] = (hasDatabases && DATABASE.exec(name)) || []
      if (id === undefined) return
      if (wal === undefined) this.#databaseChanged(id)
      else this.#note(id, path.slice(0, -wal.length))
    }
    const watcher = watch(folder, (type, name) => type === 'rename' && changed(name ?? ''))
    this.#watchers.push(watcher.on('error', () => this.#lost(folder)))
    const entries = readdirSync(folder, { withFileTypes: true })
    for (const { name } of entries) {
      if (hasDatabases && TRANSIENT.test(name)) changed(name)
      else fixed.add(name)
    }
    return entries.filter((one) => one.isDirectory()).map(({ name }) => join(folder, name))
  }

  /** Notes which file workerd has just opened, closed or reset. */
  #note(id: string, path: string): void {
    const [known, file, walMs] = [this.#databases.get(id), fileAt(path), performance.now()]
    const wal = fileAt(`${path}-wal`)?.identity
    if (known !== undefined) Object.assign(known, { walMs, wal })
    if (file === null || file.identity === known?.identity) return
    // After `deleteAll()` there is no WAL until the next access, and nothing to lose.
    if (file.size <= EMPTY_BYTES_MAX && wal === undefined) this.#databases.delete(id)
    else this.#databases.set(id, { path, identity: file.identity, walMs, wal })
  }

  #databaseChanged(id: string): void {
    const known = this.#databases.get(id)
    if (known === undefined) return
    const file = fileAt(known.path)
    if (file?.identity === known.identity) return
    // Deno reports the last writes to a deleted file as its deletion, ahead of the WAL's event.
    if (known.wal !== undefined && known.wal !== fileAt(`${known.path}-wal`)?.identity)
      Object.assign(known, { walMs: performance.now(), wal: undefined })
    if (performance.now() - known.walMs > RESET_MS_MAX) return this.#lost(known.path)
    if (file !== null) return this.#note(id, known.path)
    // Bun reports no creation that follows a deletion at once.
    setTimeout(() => this.#databaseChanged(id), POLL_MS)
  }
}

/** The identity includes the time of creation, because a new file may get the same inode. */
function fileAt(path: string): { readonly identity: string; readonly size: number } | null {
  try {
    const { ino, birthtimeMs, size } = statSync(path)
    return { identity: `${ino} ${birthtimeMs}`, size }
  } catch {
    return null
  }
}
