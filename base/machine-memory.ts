/**
 * Reads how much memory this process may use: that of the machine, or the lowest limit of its
 * cgroup and that group's ancestors. `process.constrainedMemory` ignores the ancestors, and so
 * misses the limit of a systemd slice or a Kubernetes pod.
 */
import { readFileSync } from 'node:fs'
import { totalmem } from 'node:os'
import { posix } from 'node:path'

export interface MachineMemory {
  readonly bytes: number
  /** The swap space that the process may use besides. */
  readonly swapBytes: number
}

/** Returns '' for a file that cannot be read. */
type ReadText = (path: string) => string

const UNLIMITED = Number.POSITIVE_INFINITY

function readText(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}

/** Returns the folders of this process's memory cgroup and its visible ancestors, its own first. */
export function memoryCgroups(read: ReadText = readText): string[] {
  const groups = read('/proc/self/cgroup')
  const v1 = /^\d+:(?:[^:\n]*,)?memory(?:,[^:\n]*)?:(.*)$/m.exec(groups)?.[1]
  const path = v1 ?? /^0::(.*)$/m.exec(groups)?.[1]
  const type = v1 === undefined ? / - cgroup2 / : / - cgroup \S+ \S*\bmemory\b/
  const mounts = read('/proc/self/mountinfo').split('\n')
  const [, , , root, top] = mounts.findLast((line) => type.test(line))?.split(' ') ?? []
  if (path === undefined || root === undefined || top === undefined) return []
  // A container sees only a subtree of the hierarchy, which begins at `root`.
  const names = posix.relative(root, path).split('/').filter(Boolean)
  if (names[0] === '..') return [top]
  return [top, ...names.map((_, at) => posix.join(top, ...names.slice(0, at + 1)))].reverse()
}

export function machineMemory(read: ReadText = readText): MachineMemory {
  const info = read('/proc/meminfo')
  const groups = memoryCgroups(read)
  const lowest = (file: string): number =>
    Math.min(...groups.map((group) => limitIn(read(`${group}/${file}`))))
  const bytes = Math.min(
    fieldOf(info, 'MemTotal') ?? totalmem(),
    ...groups.map((group) => limitOf(group, read)),
  )
  const swapBytes = Math.min(
    fieldOf(info, 'SwapTotal') ?? 0,
    lowest('memory.swap.max'),
    lowest('memory.memsw.limit_in_bytes') - bytes,
  )
  return { bytes, swapBytes }
}

/**
 * Returns how much more the processes here can allocate, swap included, or Infinity if that is
 * unknown. The page cache counts as available, because the kernel reclaims it.
 */
export function availableMemory(read: ReadText = readText): number {
  const info = read('/proc/meminfo')
  const left = memoryCgroups(read).map((group) => {
    const stat = read(`${group}/memory.stat`)
    return limitOf(group, read) - (fieldOf(stat, 'anon') ?? fieldOf(stat, 'total_rss') ?? 0)
  })
  const swapBytes = fieldOf(info, 'SwapFree') ?? 0
  const usableSwap = swapBytes && Math.min(swapBytes, machineMemory(read).swapBytes)
  return Math.min(fieldOf(info, 'MemAvailable') ?? UNLIMITED, ...left) + usableSwap
}

/** Above `memory.high` the kernel throttles a process so much that it misses its heartbeats. */
function limitOf(group: string, read: ReadText): number {
  const files = ['memory.max', 'memory.high', 'memory.limit_in_bytes']
  return Math.min(
    ...files.map((file) => limitIn(read(`${group}/${file}`))),
    fieldOf(read(`${group}/memory.stat`), 'hierarchical_memory_limit') ?? UNLIMITED,
  )
}

function limitIn(text: string): number {
  return /^\d+\s*$/.test(text) ? Number(text) : UNLIMITED
}

/** Returns the bytes of a line such as `MemTotal: 512 kB` or `anon 4096`. */
function fieldOf(text: string, name: string): number | null {
  const match = new RegExp(`^${name}:? +(\\d+)( kB)?`, 'm').exec(text)
  return match && Number(match[1]) * (match[2] ? 1024 : 1)
}
