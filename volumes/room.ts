/** Keeps a replica from filling its disk, which the machine's node may need too. */

import fs from 'node:fs'
import { type Space, spaceOf } from '../base/files/disk-reserve.ts'
import type { Contents } from './copy/contents.ts'
import { Outdated, type VolumeStore } from './store.ts'

/** `stat` counts a file's space in these units. */
const SECTOR_BYTES = 512

class NoRoom extends Outdated {
  readonly code = 'ENOSPC'
}

/** The reserve counts only while another machine is the primary, so the program runs somewhere. */
export class Room {
  readonly #store: VolumeStore
  readonly #contents: Contents
  readonly #runnerId: string

  constructor(store: VolumeStore, contents: Contents, runnerId: string) {
    this.#store = store
    this.#contents = contents
    this.#runnerId = runnerId
  }

  /** Throws if the copy should not grow any further. With half the reserve, that is seldom. */
  async require(signal: AbortSignal): Promise<void> {
    const { freeBytes, reserveBytes } = this.#space()
    if (freeBytes < reserveBytes / 2 && (await this.otherPrimary(signal)) !== null)
      throw new NoRoom('the disk is nearly full')
  }

  /** Returns how much the volume exceeds the free space, which the present copy may make up for. */
  async excessBytes(signal: AbortSignal): Promise<number> {
    const [base, primary, runners] = await Promise.all([
      this.#store.base(signal),
      this.otherPrimary(signal),
      this.#store.runners(),
    ])
    const diskBytes = runners.get(primary ?? '')?.diskBytes ?? base?.diskBytes ?? 0
    const { freeBytes, reserveBytes } = this.#space()
    return Math.ceil(diskBytes + (primary === null ? 0 : reserveBytes) - freeBytes)
  }

  /** It counts a file's whole size, because a disk may compress it or leave its holes out. */
  copyBytes(): number {
    const { folder } = this.#contents
    return fs.readdirSync(folder).reduce((sum, name) => {
      const { blocks, size } = fs.statSync(`${folder}/${name}`)
      return sum + Math.max(size, blocks * SECTOR_BYTES)
    }, 0)
  }

  /** Returns the id of the `run` on another machine that is the primary, or null. */
  async otherPrimary(signal: AbortSignal): Promise<string | null> {
    const { runner = null } = (await this.#store.primary(signal)) ?? {}
    return runner === this.#runnerId ? null : runner
  }

  #space(): Space {
    return spaceOf(fs.statfsSync(this.#contents.folder))
  }
}
