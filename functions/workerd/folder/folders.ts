/**
 * Gives each workerd process of a host its folder, and ends the process if that folder fails.
 *
 * A function is *stateful* if it keeps data in its bucket, as with Durable Objects or D1.
 */

import { accessSync, constants, mkdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { isDiskFull } from '../../../base/files/disk-full.ts'
import { inheritOwner } from '../../../base/files/owner.ts'
import { spareFolders } from '../../../base/files/spare-folders.ts'
import { SYSTEM_CLOCK } from '../../../client/coordination/clock.ts'
import type { FunctionRecord } from '../../store/record.ts'
import { isStateful } from '../../store/workerd-bindings.ts'
import type { WorkerdChild } from '../child.ts'
import { FOLDERS } from '../config/config.ts'
import type { Output } from '../output.ts'
import { sweepCache } from './cache-sweep.ts'
import { removeLeftovers, roomBytesAt, WorkFolder } from './work-folder.ts'

/**
 * A stateful instance is stopped when its disk has less free space than the first value. It needs
 * the second to start.
 */
const ROOM_BYTES_MIN = 2 ** 20
const START_BYTES_MIN = 4 * 2 ** 20
/** Stopping an instance frees its files. It stays down for this long, so that others take over. */
const STAY_DOWN_MS = 15_000
const ROOM_CHECK_MS = 1000
const SWEEP_MS = 10_000
/** A check pauses at least this many times as long as it has run. */
const PAUSE_FACTOR = 20

/** The message names a path, so it is not for visitors. */
export class WorkingFilesError extends Error {}

export class DiskFull extends WorkingFilesError {
  constructor(parent: string) {
    super(`its working files need room in ${parent}, but that disk is full`)
  }
}

export class Folders {
  readonly #spare: string
  #cleaned: Promise<void> | null = null
  /** Why each function must stay down. */
  readonly #problems = new Map<string, Error>()

  /** `spare` is used by a host that may not write to its node's data directory. */
  constructor(spare: string) {
    this.#spare = spare
  }

  /** Makes a folder for the host's own work. */
  async scratch(offered?: string): Promise<WorkFolder> {
    const parent = usableFolder(offered, this.#spare)
    await this.#prepare(parent)
    return new WorkFolder(parent)
  }

  /**
   * Returns the parent for the function's next folder, whose first files take `sizeBytes`. If the
   * disk is full, a stateless function runs from a system folder for temporary files. A stateful
   * one is refused, because such a folder may be in memory, which its databases could fill.
   */
  async parentFor(
    { name, bindings }: FunctionRecord,
    sizeBytes: number,
    offered?: string,
  ): Promise<string> {
    const parent = usableFolder(offered, this.#spare)
    const hasRoom = async (folder: string): Promise<boolean> =>
      (await roomBytesAt(folder)) >= START_BYTES_MIN + sizeBytes
    const isUsable = (await this.#prepare(parent)) && (await hasRoom(parent))
    if (isStateful(bindings.workerd)) {
      const problem = isUsable ? this.#problems.get(name) : new DiskFull(parent)
      if (problem !== undefined) throw problem
    } else if (!isUsable) {
      for (const spare of spareFolders())
        if (isWritable(spare) && (await hasRoom(spare))) return spare
    }
    return parent
  }

  /** Returns false if the disk is too full for the folder itself. */
  async #prepare(parent: string): Promise<boolean> {
    try {
      if (mkdirSync(parent, { recursive: true, mode: 0o700 }) !== undefined) inheritOwner(parent)
    } catch (error) {
      if (isDiskFull(error as Error)) return false
      throw error
    }
    this.#cleaned ??= removeLeftovers(parent)
    await this.#cleaned
    return true
  }

  /** Looks after the folder of a process that has started, until the process ends. */
  tend({ name, bindings }: FunctionRecord, child: WorkerdChild, output: Output): void {
    const { path } = child.folder
    const end = new AbortController()
    void child.ended.then(() => end.abort())
    void repeat(() => sweepCache(join(path, FOLDERS.cache)), SWEEP_MS, end.signal)
    try {
      child.files.watch(path)
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException
      if (code === 'ENOENT') child.fail(`a working file has vanished: ${message}`)
      else output.printed(`a deleted working file would go unnoticed: ${message}`)
    }
    if (!isStateful(bindings.workerd)) return
    const stayDown = (problem: Error): void => {
      this.#problems.set(name, problem)
      setTimeout(() => this.#problems.delete(name), STAY_DOWN_MS).unref()
      child.fail(problem.message)
    }
    const checkRoom = async (): Promise<void> => {
      if ((await roomBytesAt(path)) < ROOM_BYTES_MIN) stayDown(new DiskFull(dirname(path)))
    }
    void repeat(checkRoom, ROOM_CHECK_MS, end.signal)
    void output.fileError.then((error) => {
      if (error.startsWith('No such file')) child.fail(`a working file in ${path} has vanished`)
      else if (error.startsWith('No space')) stayDown(new DiskFull(dirname(path)))
      else
        stayDown(
          new WorkingFilesError(`it cannot use its working files in ${dirname(path)}: ${error}`),
        )
    })
  }
}

/** Returns the folder that the node has offered, unless this process may not create it. */
export function usableFolder(offered: string | undefined, spare: string): string {
  return offered !== undefined && isWritable(dirname(offered)) ? offered : spare
}

function isWritable(folder: string): boolean {
  try {
    accessSync(folder, constants.W_OK)
    return true
  } catch {
    return false
  }
}

/** Runs a check periodically until `end` aborts. Its failures are ignored. */
async function repeat(
  check: () => Promise<void>,
  pauseMs: number,
  end: AbortSignal,
): Promise<void> {
  for (let tookMs = 0; ;) {
    await SYSTEM_CLOCK.wait(Math.max(pauseMs, PAUSE_FACTOR * tookMs), end)
    if (end.aborted) return
    const startMs = performance.now()
    await check().catch(() => {})
    tookMs = performance.now() - startMs
  }
}
