/**
 * Notices when another program deletes or overwrites a working file of workerd, which never checks
 * for that. workerd closes the database of an idle Durable Object, opens a missing one as empty,
 * and stores that in its bucket.
 *
 * workerd also deletes databases itself. These are the cases for the file `ID.sqlite`:
 *
 *   deleted by     how it shows
 *   a takeover     the instance has claimed the object in its bucket before (`claimed`)
 *   `deleteAll()`  `ID.sqlite-wal` has gone a moment before, and a new database follows at once
 *   anything else  the file is lost
 *
 * The databases of an object's *facets* (its child objects), `ID.N.sqlite`, and their index,
 * `ID.facets`, go without such a sign. So the instance announces each call that deletes some
 * (`deletesFacets`).
 */
import { existsSync, type FSWatcher, readdirSync, statSync, watch } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { FOLDERS } from '../config/config.ts'

const DATABASE = /^([\da-f]{64})\.sqlite(-wal)?$/
const FACET = /^(([\da-f]{64})\.(?:\d+\.sqlite|facets))(-wal)?$/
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
  /** Its size and time after the last write that was workerd's. */
  content: string
}

interface Facet {
  /** It is null while a takeover may replace the file, or there is none. */
  known: Database | null
  /** Since when the file has been another or missing, without an announcement. */
  doubtedMs?: number | undefined
}

export class FileGuard {
  readonly #lost: (path: string) => void
  readonly #watchers: FSWatcher[] = []
  /** The databases that may hold data, by the ids of their objects. */
  readonly #databases = new Map<string, Database>()
  /** The files of each object's facets, by their paths. */
  readonly #facets = new Map<string, Map<string, Facet>>()
  #announcedMs = Number.NEGATIVE_INFINITY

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
    this.#facets.clear()
  }

  /** The instance is going to replace the object's files with those of its bucket. */
  claimed(id: string): void {
    this.#databases.delete(id)
    for (const facet of this.#facets.get(id)?.values() ?? []) facet.known = null
  }

  /** The instance is about to delete or overwrite files of facets. */
  deletesFacets(): void {
    this.#announcedMs = performance.now()
  }

  /**
   * Resolves when the object's database is the known one, or has been reported as lost. A write
   * must wait for this, because it may arrive before the event.
   */
  async confirm(id: string): Promise<void> {
    for (const facet of this.#facets.get(id)?.values() ?? []) await this.#confirmFacet(facet)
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
      const [, facet, owner, isWal] = (hasDatabases && FACET.exec(name)) || []
      if (facet && owner) return this.#facetChanged(owner, join(folder, facet), isWal !== undefined)
      const [, id, wal] = (hasDatabases && DATABASE.exec(name)) || []
      if (id === undefined) return
      if (wal === undefined) this.#databaseChanged(id)
      else this.#opened(id, path.slice(0, -wal.length))
    }
    const watcher = watch(folder, (type, name) => {
      if (type === 'rename') changed(name ?? '')
      else if (hasDatabases && name?.endsWith('.sqlite')) this.#written(join(folder, name), name)
    })
    this.#watchers.push(watcher.on('error', () => this.#lost(folder)))
    const entries = readdirSync(folder, { withFileTypes: true })
    for (const { name } of entries) {
      if (hasDatabases && TRANSIENT.test(name)) changed(name)
      else fixed.add(name)
    }
    return entries.filter((one) => one.isDirectory()).map(({ name }) => join(folder, name))
  }

  /**
   * Records the files of an object that workerd has opened. By then a takeover has restored the
   * files of the object's facets too.
   */
  #opened(id: string, path: string): void {
    this.#note(id, path)
    for (const [one, facet] of this.#facets.get(id) ?? []) facet.known ??= databaseAt(one)
  }

  /** workerd writes to a database only while that has a WAL, or in a reset or a clone. */
  #written(path: string, name: string): void {
    const id = name.slice(0, name.indexOf('.'))
    const facet = this.#facets.get(id)?.get(path)
    const known = DATABASE.test(name) ? this.#databases.get(id) : facet?.known
    if (!known || known.wal !== undefined) return
    const file = fileAt(path)
    const nowMs = performance.now()
    if (file?.identity !== known.identity || file.content === known.content) return
    if (nowMs - known.walMs <= RESET_MS_MAX) known.content = file.content
    else if (facet === undefined) this.#lost(path)
    else {
      facet.doubtedMs ??= nowMs
      void this.#confirmFacet(facet)
    }
  }

  #facetChanged(id: string, path: string, isWal: boolean): void {
    const facet = this.#facets.getOrInsert(id, new Map()).getOrInsert(path, { known: null })
    const present = databaseAt(path)
    const isSame = facet.known !== null && facet.known.identity === present?.identity
    if (facet.known !== null && !isSame) void this.#confirmFacet(facet)
    else if (isWal || (!isSame && this.#databases.has(id))) facet.known = present
  }

  /**
   * Reports a facet's changed file as lost, unless the instance announces the change. That
   * announcement comes through the process's output, and may arrive after the file event.
   */
  async #confirmFacet(facet: Facet): Promise<void> {
    for (; facet.known !== null && this.#facets.size > 0; await pause(POLL_MS)) {
      const { path, identity } = facet.known
      const nowMs = performance.now()
      if (facet.doubtedMs === undefined && identity === fileAt(path)?.identity) return
      facet.doubtedMs ??= nowMs
      if (this.#announcedMs >= facet.doubtedMs - RESET_MS_MAX) {
        Object.assign(facet, { known: databaseAt(path), doubtedMs: undefined })
        return
      }
      if (nowMs - facet.doubtedMs > RESET_MS_MAX) return this.#lost(path)
    }
    facet.doubtedMs = undefined
  }

  /** Notes which file workerd has just opened, closed or reset. */
  #note(id: string, path: string): void {
    const known = this.#databases.get(id)
    const file = fileAt(path)
    const walMs = performance.now()
    const wal = fileAt(`${path}-wal`)?.identity
    if (known !== undefined) Object.assign(known, { walMs, wal, content: file?.content })
    if (file === null || file.identity === known?.identity) return
    // After `deleteAll()` there is no WAL until the next access, and nothing to lose.
    if (file.size <= EMPTY_BYTES_MAX && wal === undefined) this.#databases.delete(id)
    else this.#databases.set(id, { path, ...file, walMs, wal })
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

function databaseAt(path: string): Database | null {
  const file = fileAt(path)
  const wal = fileAt(`${path}-wal`)?.identity
  return file && { path, ...file, wal, walMs: performance.now() }
}

/** The identity includes the time of creation, because a new file may get the same inode. */
function fileAt(
  path: string,
): (Pick<Database, 'identity' | 'content'> & { readonly size: number }) | null {
  try {
    const { ino, birthtimeMs, mtimeMs, size } = statSync(path)
    return { identity: `${ino} ${birthtimeMs}`, content: `${size} ${mtimeMs}`, size }
  } catch {
    return null
  }
}
