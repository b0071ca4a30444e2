/**
 * A *cover* is a mount in the program's namespace that lies over a path of the machine. The program
 * lacks the right to remove it.
 */
import { execFile } from 'node:child_process'
import fs from 'node:fs'
import { dirname, resolve } from 'node:path'
import { CommandError } from '../../base/command-error.ts'
import { IS_ROOT } from '../fuse/owners.ts'

/** The arguments of `mount`. */
type Cover = readonly [type: string, options: string, source: string, target: string]

const SSH_FOLDER = '/etc/ssh'
const RENEWAL_MS = 500

/** The covers of one start of the program. */
export class Covers {
  readonly atStart: readonly Cover[]
  /** The file that was at each secret's path when it was covered. */
  readonly #inodes: Map<string, string>

  /**
   * `needed` are the folders that the program must reach. `scratch` is a folder that it does not
   * see.
   */
  constructor(secrets: readonly string[], needed: readonly string[], scratch: string) {
    this.#inodes = new Map(secrets.map((path) => [path, inodeAt(path)]))
    const hidden = outermost(secrets.flatMap(realPathsOf))
    for (const path of hidden) {
      const inner = needed.find((one) => isWithin(one, path))
      if (inner === undefined) continue
      throw new CommandError(
        'usage',
        `the program must not see ${path}, which has secrets of the cluster, but needs ${inner}`,
        'Use a folder outside of it',
      )
    }
    fs.mkdirSync(scratch, { recursive: true })
    this.atStart = [
      ...ownSshFiles(scratch),
      ...pinsOf(hidden, scratch),
      ...outermost([...hidden, ...waysOut().flatMap(realPathsOf)]).map(hiding),
    ]
  }

  /**
   * Linux removes a cover whose file is replaced from outside, as by an editor. So this covers each
   * new file in the mount namespace of that process, until the result is disposed of.
   */
  keepIn(pid: number): Disposable {
    return setInterval(() => {
      for (const [path, covered] of this.#inodes) {
        const inode = inodeAt(path)
        this.#inodes.set(path, inode)
        for (const real of inode === covered ? [] : realPathsOf(path)) {
          const [type, options, ...paths] = hiding(real)
          const mount = ['mount', '-n', '-i', '-c', '-t', type, '-o', options, ...paths]
          // It fails for a path below another cover, and after the program's end.
          execFile('nsenter', ['--mount', `--target=${pid}`, ...mount], () => {})
        }
      }
    }, RENEWAL_MS)
  }
}

const isWithin = (path: string, folder: string): boolean => `${path}/`.startsWith(`${folder}/`)

function outermost(paths: readonly string[]): string[] {
  return [...new Set(paths)].filter(
    (path) => !paths.some((other) => other !== path && isWithin(path, other)),
  )
}

function hiding(path: string): Cover {
  return fs.statSync(path, { throwIfNoEntry: false })?.isDirectory()
    ? ['tmpfs', 'ro,mode=0,size=4k', 'hidden', path]
    : ['none', 'bind', '/dev/null', path]
}

/** Returns the sockets through which systemd starts commands outside, and for root the disks. */
function waysOut(): string[] {
  const session = `/run/user/${process.getuid?.()}`
  const ofRoot = IS_ROOT
    ? ['/run/systemd/private', '/run/dbus/system_bus_socket', ...blockDevices()]
    : []
  return [`${session}/bus`, `${session}/systemd/private`, ...ofRoot]
}

/**
 * If the program renamed a folder above a secret, its next start would not find the secret to
 * cover. A folder on which something is mounted cannot be renamed, wherever that mount is. So these
 * covers stack the folders on `scratch`.
 */
function pinsOf(secrets: readonly string[], scratch: string): Cover[] {
  const folders = new Set<string>()
  for (const secret of secrets)
    for (let folder = dirname(secret); folder !== '/'; folder = dirname(folder)) folders.add(folder)
  // An ordinary account may not bind a folder without the mounts below it.
  const type = IS_ROOT ? 'bind' : 'rbind'
  return [...[...folders].map((folder): Cover => ['none', type, folder, scratch]), hiding(scratch)]
}

/** A new file may get the number of the one that it replaces. */
function inodeAt(path: string): string {
  try {
    const { ino, birthtimeNs } = fs.statSync(path, { bigint: true })
    return `${ino} ${birthtimeNs}`
  } catch {
    return ''
  }
}

/**
 * In the user namespace of an ordinary account, root's files belong to nobody, and ssh refuses to
 * include such a file in its configuration. So this covers each with a copy in `folder`.
 */
function ownSshFiles(folder: string): Cover[] {
  if (IS_ROOT) return []
  const files = new Set(realPathsOf(`${SSH_FOLDER}/ssh_config`))
  const covers: Cover[] = []
  for (const file of files) {
    let text: string
    try {
      text = fs.readFileSync(file, 'latin1')
    } catch {
      // ssh cannot read it either.
      continue
    }
    for (const [, patterns = ''] of text.matchAll(/^\s*include[\s=]+(.*)/gim))
      for (const pattern of patterns.replaceAll('"', '').trim().split(/\s+/))
        for (const path of fs.globSync(resolve(SSH_FOLDER, pattern)).flatMap(realPathsOf))
          files.add(path)
    const copy = `${folder}/${covers.length}`
    fs.writeFileSync(copy, text, { encoding: 'latin1', mode: 0o600 })
    covers.push(['none', 'bind', copy, file])
  }
  return covers
}

function blockDevices(): string[] {
  const entries = ['/dev', '/dev/mapper'].flatMap((one) =>
    fs.existsSync(one) ? fs.readdirSync(one, { withFileTypes: true }) : [],
  )
  return entries.filter((one) => one.isBlockDevice()).map((one) => `${one.parentPath}/${one.name}`)
}

/** Returns nothing for a path that this user cannot reach, and that the program then cannot. */
function realPathsOf(path: string): string[] {
  try {
    const real = fs.realpathSync(path)
    // A topic may have come through a pipe, as /dev/stdin, which the program does not inherit.
    return real.startsWith('/proc/') || fs.statSync(real).isCharacterDevice() ? [] : [real]
  } catch {
    return []
  }
}
