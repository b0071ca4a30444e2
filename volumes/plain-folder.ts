/** Writes a volume as an ordinary folder, on which the program runs without raft-p2p. */
import fs from 'node:fs'
import { open } from 'node:fs/promises'
import { unlessUnsupported } from '../base/files/unsupported.ts'
import { inParallel } from '../base/in-parallel.ts'
import type { BaseRecord } from '../protocol/volume-records.ts'
import { Contents } from './copy/contents.ts'
import type { LocalCopy } from './copy/local-copy.ts'
import { type Inode, isFile, PERMISSIONS, ROOT_ID } from './copy/tree.ts'
import { IS_ROOT, idsOf } from './fuse/owners.ts'
import { Replay } from './log/replay.ts'
import { type FileSource, restore } from './log/restore.ts'
import type { LogEntry } from './store.ts'
import { Turns } from './turns.ts'

/** The files may get another owner than they had, so they lose the bits that run them as it. */
const KEPT_MODE = 0o1777
const PARALLEL_SYNCS = 16

/** A volume as of one instant. */
export interface VolumeImage {
  readonly files: FileSource
  readonly base: BaseRecord
  readonly log: Iterable<LogEntry>
}

/** Rebuilds the volume in the folder `scratch`. A second call there fetches only what differs. */
export async function rebuild(
  { files, base, log }: VolumeImage,
  scratch: string,
  signal: AbortSignal,
): Promise<LocalCopy> {
  const contents = new Contents(scratch)
  let replay: Replay | undefined
  try {
    const copy = await restore({ store: files, contents, signal }, base)
    replay = new Replay(copy, signal)
    for (const entry of log) await replay.apply(entry, (file) => files.read(file, signal))
    return copy
  } finally {
    replay?.close()
    contents.close()
  }
}

/**
 * Moves the contents of a rebuilt copy to their paths in the new folder `root`, and syncs them.
 * Returns the paths of the regular files within it. Named pipes hold no data, and are left out.
 */
export async function unfold(
  copy: LocalCopy,
  root: string,
  signal: AbortSignal,
): Promise<Buffer[]> {
  const turns = new Turns(signal)
  const firstPaths = new Map<Inode, Buffer>()
  const folders: [Inode, Buffer][] = []
  const files: Buffer[] = []
  const add = async (inode: Inode, path: Buffer): Promise<void> => {
    if (turns.isDue) await turns.next()
    if (inode.entries !== undefined) {
      fs.mkdirSync(path, 0o700)
      for (const [name, inner] of inode.entries)
        await add(inner, Buffer.concat([path, Buffer.from(`/${name}`, 'latin1')]))
      folders.push([inode, path])
    } else if (inode.target !== undefined) {
      fs.symlinkSync(Buffer.from(inode.target, 'latin1'), path)
      if (hasOwner(inode)) fs.lchownSync(path, idsOf(inode).uid, idsOf(inode).gid)
      fs.lutimesSync(path, ...timesOf(inode))
    } else if (isFile(inode)) {
      const first = firstPaths.get(inode)
      if (first !== undefined) fs.linkSync(first, path)
      else {
        // On a disk that ignores case, this fails where the rename would replace another file.
        fs.writeFileSync(path, '', { flag: 'wx' })
        if (inode.size > 0) fs.renameSync(copy.contents.pathOf(inode.id), path)
        firstPaths.set(inode, path)
      }
      files.push(path.subarray(Buffer.byteLength(root) + 1))
    }
  }
  await add(copy.tree.get(ROOT_ID), Buffer.from(root))
  await inParallel(firstPaths, PARALLEL_SYNCS, finish)
  for (const folder of folders) await finish(folder)
  return files
}

const hasOwner = ({ uid, gid }: Inode): boolean => IS_ROOT && (uid !== null || gid !== null)

async function finish([inode, path]: readonly [Inode, Buffer]): Promise<void> {
  const handle = await open(path)
  try {
    if (hasOwner(inode)) await handle.chown(idsOf(inode).uid, idsOf(inode).gid)
    await handle.utimes(...timesOf(inode))
    await handle.chmod(inode.mode & (inode.entries === undefined ? KEPT_MODE : PERMISSIONS))
    await handle.sync().catch(unlessUnsupported)
  } finally {
    await handle.close()
  }
}

/** Node replaces a negative number by the present time, but takes a Date before 1970. */
function timesOf({ atimeUs, mtimeUs }: Inode): [number | Date, number | Date] {
  const timeOf = (us: number): number | Date => (us < 0 ? new Date(us / 1000) : us / 1e6)
  return [timeOf(atimeUs), timeOf(mtimeUs)]
}
