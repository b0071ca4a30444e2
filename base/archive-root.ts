/** Tells whether this program runs from an archive of scripts/archives/, which has its own Node. */
import { existsSync } from 'node:fs'

const [, root] = /^(.*)\/runtime\/node$/.exec(process.execPath) ?? []

/** The folder of the unpacked archive, or null for a package or a clone. */
export const ARCHIVE_ROOT: string | null =
  root !== undefined && existsSync(`${root}/bin/raft-p2p`) ? root : null
