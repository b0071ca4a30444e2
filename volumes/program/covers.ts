/**
 * A *cover* is a mount in the program's namespace that lies over a path of the machine. The program
 * lacks the right to remove it.
 */
import fs from 'node:fs'
import { resolve } from 'node:path'
import { CommandError } from '../../base/command-error.ts'
import { IS_ROOT } from '../fuse/owners.ts'

/** The arguments of `mount`. */
export type Cover = readonly [type: string, options: string, source: string, target: string]

const SSH_FOLDER = '/etc/ssh'

/**
 * Hides the secrets, and the ways around that: the sockets through which systemd starts commands
 * outside, and for root the disks. `needed` are the folders that the program must reach.
 */
export function hiding(secrets: readonly string[], needed: readonly string[]): Cover[] {
  const session = `/run/user/${process.getuid?.()}`
  const ways = [`${session}/bus`, `${session}/systemd/private`]
  if (IS_ROOT) ways.push('/run/systemd/private', '/run/dbus/system_bus_socket', ...blockDevices())
  const paths = [...new Set([...secrets, ...ways].flatMap(realPathsOf))]
  const isWithin = (path: string, folder: string): boolean => `${path}/`.startsWith(`${folder}/`)
  return paths
    .filter((path) => !paths.some((other) => other !== path && isWithin(path, other)))
    .map((path) => {
      const inner = needed.find((one) => isWithin(one, path))
      if (inner !== undefined)
        throw new CommandError(
          'usage',
          `the program must not see ${path}, which has secrets of the cluster, but needs ${inner}`,
          'Use a folder outside of it',
        )
      return fs.statSync(path).isDirectory()
        ? ['tmpfs', 'ro,mode=0,size=4k', 'hidden', path]
        : ['none', 'bind', '/dev/null', path]
    })
}

/**
 * In the user namespace of an ordinary account, root's files belong to nobody, and ssh refuses to
 * include such a file in its configuration. So this covers each with a copy in `folder`.
 */
export function ownSshFiles(folder: string): Cover[] {
  if (IS_ROOT) return []
  fs.mkdirSync(folder, { recursive: true })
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
