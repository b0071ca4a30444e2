/** Reads the files of an ordinary folder into a new local copy, for the first `run` of a volume. */
import fs from 'node:fs'
import { dirname, resolve } from 'node:path'
import { CommandError } from '../base/command-error.ts'
import type { Place } from './copy/changes.ts'
import { type Contents, withoutEndingZeros } from './copy/contents.ts'
import { PIECE_BYTES } from './copy/dirty.ts'
import { LocalCopy } from './copy/local-copy.ts'
import { type Inode, isFile, PERMISSIONS, ROOT_ID } from './copy/tree.ts'
import { FileSystem } from './fuse/file-system.ts'
import { ownerOf } from './fuse/owners.ts'
import { Turns } from './turns.ts'

/** Every machine has these by itself, as the Python to which a virtual environment links. */
const OF_THE_SYSTEM = /^\/(usr|s?bin|lib\w*|etc|dev|proc|sys|nix\/store)\//
const NAMED_MAX = 10

export interface ImportOptions {
  readonly isLocal: (path: string) => boolean
  /** Whether a link may lead to data outside the folder. */
  readonly keepsLinks: boolean
  readonly say: (line: string) => void
}

/** Names are bytes, which these strings hold as Latin-1. */
export const below = (folder: Buffer, name: string): Buffer =>
  Buffer.concat([folder, Buffer.from(`/${name}`, 'latin1')])

export async function importFiles(
  { root, names, contents }: { root: string; names: readonly string[]; contents: Contents },
  { isLocal, keepsLinks, say }: ImportOptions,
  signal: AbortSignal,
): Promise<LocalCopy> {
  requireNoMounts(root, names)
  const top = fs.statSync(root)
  const copy = LocalCopy.empty(contents, top.mode & PERMISSIONS)
  const files = new FileSystem({ copy, isLocal })
  files.set(copy.tree.get(ROOT_ID), ownerOf(top))
  const turns = new Turns(signal)
  const linked = new Map<string, number>()
  const leftOut = { sockets: [] as string[], local: [] as string[], links: [] as string[] }
  const refused: string[] = []
  const add = async (path: Buffer, place: Place): Promise<void> => {
    const found = fs.lstatSync(path, { bigint: true })
    const shown = `${path}`.slice(root.length + 1)
    if (found.isSocket()) return void leftOut.sockets.push(shown)
    if (found.isBlockDevice() || found.isCharacterDevice())
      throw new CommandError('unsupported', `a volume can hold no device, but ${path} is one`)
    const staysLocal = !found.isDirectory() && isLocal(copy.tree.pathOf(place))
    if (staysLocal) leftOut.local.push(shown)
    const outside = found.isSymbolicLink() && !staysLocal ? targetOutside(root, path) : null
    if (outside !== null)
      (keepsLinks || OF_THE_SYSTEM.test(outside) ? leftOut.links : refused).push(
        `${shown} -> ${fs.readlinkSync(path)}`,
      )
    const identity = `${found.dev} ${found.ino} ${staysLocal}`
    const known = linked.get(identity)
    if (known !== undefined) return void files.link(place, known)
    const target = found.isSymbolicLink() ? fs.readlinkSync(path, 'latin1') : undefined
    const inode = files.create(place, Number(found.mode), target)
    if (found.nlink > 1 && !found.isDirectory()) linked.set(identity, inode.id)
    if (isFile(inode) && refused.length === 0) await readInto(files, inode, path, turns)
    for (const name of found.isDirectory() ? fs.readdirSync(path, 'latin1') : [])
      await add(below(path, name), { parent: inode.id, name })
    files.set(inode, {
      ...ownerOf({ uid: Number(found.uid), gid: Number(found.gid) }),
      mode: Number(found.mode),
      atimeUs: Number(found.atimeNs / 1000n),
      mtimeUs: Number(found.mtimeNs / 1000n),
    })
    if (turns.isDue) await turns.next()
  }
  for (const name of names) await add(below(Buffer.from(root), name), { parent: ROOT_ID, name })
  if (refused.length > 0)
    throw new CommandError(
      'unsafe',
      `a volume holds only what is in its folder, so the next primary would lack the data behind ${some(refused)}. No volume was created`,
      'Replace each such link by its data. Or add --keep-links, if every machine has that data by itself',
    )
  const { sockets, local, links } = leftOut
  if (sockets.length > 0) say(`these sockets are left out: ${some(sockets)}`)
  if (local.length > 0) say(`these files match --local, and are not replicated: ${some(local)}`)
  if (links.length > 0) say(`these links are stored, but what they lead to is not: ${some(links)}`)
  return copy
}

function some(names: readonly string[]): string {
  const more = names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : ''
  return names.slice(0, NAMED_MAX).join(', ') + more
}

/** A broken link counts by its text, because it may lead to a disk that is not mounted now. */
function targetOutside(root: string, link: Buffer): string | null {
  const written = resolve(dirname(`${link}`), fs.readlinkSync(link))
  const target = fs.existsSync(link) ? fs.realpathSync.native(link) : written
  return `${target}/`.startsWith(`${root}/`) ? null : target
}

/** The volume would cover the mount, and the folder's originals could not be moved. */
function requireNoMounts(root: string, names: readonly string[]): void {
  const prefixes = names.map((name) => `${below(Buffer.from(root), name)}/`)
  for (const line of fs.readFileSync('/proc/self/mountinfo', 'utf8').split('\n')) {
    const point = `${line.split(' ')[4]}`.replace(/\\(\d{3})/g, (_, octal) =>
      String.fromCharCode(Number.parseInt(octal, 8)),
    )
    if (!prefixes.some((prefix) => `${point}/`.startsWith(prefix))) continue
    throw new CommandError(
      'unsafe',
      `a volume's folder must lie on one disk, but another is mounted at ${point}. No volume was created`,
      'Copy its files into the folder and unmount it, or mount it outside the folder',
    )
  }
}

/** Holes stay holes. */
async function readInto(
  files: FileSystem,
  inode: Inode,
  path: Buffer,
  turns: Turns,
): Promise<void> {
  const file = fs.openSync(path, 'r')
  const buffer = Buffer.allocUnsafe(PIECE_BYTES)
  try {
    let size = 0
    for (let count = -1; count !== 0; size += count) {
      count = fs.readSync(file, buffer)
      const bytes = withoutEndingZeros(buffer.subarray(0, count))
      for (let at = 0; at < bytes.length;) at += files.write(inode, size + at, bytes.subarray(at))
      if (turns.isDue) await turns.next()
    }
    files.set(inode, { size })
  } finally {
    fs.closeSync(file)
  }
}
