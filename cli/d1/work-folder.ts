/** The folder on this machine in which a command keeps its copy of a database. */

import { mkdtempSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { isDiskFull } from '../../base/files/disk-full.ts'
import { inTemporaryFolder } from '../../base/files/temporary-folder.ts'
import { CommandError } from '../command.ts'
import { atAnyEnd } from '../signals.ts'

export async function withWorkFolder<T>(work: (folder: string) => Promise<T>): Promise<T> {
  const folder = inTemporaryFolder((parent) => mkdtempSync(join(parent, 'raft-p2p-d1-')))
  const remove = atAnyEnd(() => rmSync(folder, { recursive: true, force: true }))
  try {
    return await work(folder)
  } catch (error) {
    const { message } = error as Error
    // Tell an error of this machine's disk, such as ENOSPC, from a member's full disk. The latter
    // comes as a failed request, whose code is in lower case.
    const isLocal = !/^[a-z]/.test(`${(error as NodeJS.ErrnoException).code ?? ''}`)
    if (!(isLocal && isDiskFull(error as Error)) && !/^SQLite: .*disk (is full|I\/O)/.test(message))
      throw error
    throw new CommandError(
      'io',
      `${dirname(folder)} must have room for three copies of the database, but a write failed: ${message}`,
      'Set TMPDIR to a folder on a larger disk',
    )
  } finally {
    remove()
  }
}
