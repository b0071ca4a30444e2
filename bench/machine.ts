/** What Linux says in /proc about processes, disks and the whole machine. */
import { closeSync, fdatasyncSync, openSync, readdirSync, readFileSync, writeSync } from 'node:fs'
import { availableParallelism, cpus, release, totalmem } from 'node:os'
import { join } from 'node:path'
import { median, type Sample } from './figures.ts'

/** Processor time in /proc has this unit. */
const TICK_MS = 10
const SECTOR_BYTES = 512
const QUIET_BUSY_SHARE_MAX = 0.1
const QUIET_STOLEN_SHARE_MAX = 0.03
const FLUSHES_TIMED = 50

export const PROCESSORS = availableParallelism()

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

/** Processor time that a process has used, or its children that have ended. */
export function cpuMs(pid: number, whose: 'own' | 'children' = 'own'): number {
  // The name of the process stands in brackets and may hold spaces.
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8')
    .replace(/^.*\) /s, '')
    .split(' ')
  const at = whose === 'own' ? 11 : 13
  return (Number(fields[at]) + Number(fields[at + 1])) * TICK_MS
}

function numberIn(path: string, pattern: RegExp): number {
  return Number(pattern.exec(readFileSync(path, 'utf8'))?.[1] ?? 0)
}

function machineCpu(): { readonly busyMs: number; readonly stolenMs: number } {
  const [all = ''] = readFileSync('/proc/stat', 'utf8').split('\n', 1)
  const [, user = 0, nice = 0, system = 0, , , irq = 0, softIrq = 0, stolen = 0] = all
    .split(/\s+/)
    .map(Number)
  return { busyMs: (user + nice + system + irq + softIrq) * TICK_MS, stolenMs: stolen * TICK_MS }
}

/**
 * What all disks of the machine did. What Linux counts for a process is no use here: a small write
 * into a file with large pages counts as the whole page, a hundred times of what reaches the disk.
 * Flushes are counted for whole disks, not for partitions.
 */
function disks(): { readonly flushes: number; readonly writtenBytes: number } {
  const names = readdirSync('/sys/block').filter((name) => !/^(loop|z?ram|dm-|md)/.test(name))
  const rows = readFileSync('/proc/diskstats', 'utf8')
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .filter(([, , name = '']) => names.includes(name))
  const sumOf = (column: number) => rows.reduce((sum, row) => sum + Number(row[column] ?? 0), 0)
  return { flushes: sumOf(18), writtenBytes: sumOf(9) * SECTOR_BYTES }
}

/** Of a running process: what it has now, or the most that it had. */
export function memoryMb(pid: number, which: 'now' | 'peak' = 'now'): number {
  const pattern = which === 'now' ? /^VmRSS:\s+(\d+) kB/m : /^VmHWM:\s+(\d+) kB/m
  return numberIn(`/proc/${pid}/status`, pattern) / 1024
}

/**
 * The part of `memoryMb` that is program code. Processes share it, and the kernel may take it from
 * an idle one.
 */
export function codeMb(pid: number): number {
  return numberIn(`/proc/${pid}/status`, /^RssFile:\s+(\d+) kB/m) / 1024
}

export function sample(servers: readonly number[], client: number): Sample {
  const sumOf = (read: (pid: number) => number) => servers.reduce((sum, pid) => sum + read(pid), 0)
  const { busyMs, stolenMs } = machineCpu()
  return {
    atMs: performance.now(),
    serverCpuMs: sumOf(cpuMs),
    clientCpuMs: cpuMs(client),
    machineCpuMs: busyMs,
    stolenMs,
    ...disks(),
    rssMb: Math.max(...servers.map((pid) => memoryMb(pid))),
  }
}

/** Waits until nothing else works on the machine, `maxMs` at most. Returns whether that came. */
export async function quiet(maxMs: number): Promise<boolean> {
  const endMs = performance.now() + maxMs
  do {
    const before = machineCpu()
    const fromMs = performance.now()
    await sleep(1000)
    const after = machineCpu()
    const wholeMs = (performance.now() - fromMs) * PROCESSORS
    const isBusy = after.busyMs - before.busyMs > wholeMs * QUIET_BUSY_SHARE_MAX
    const isRobbed = after.stolenMs - before.stolenMs > wholeMs * QUIET_STOLEN_SHARE_MAX
    if (!isBusy && !isRobbed) return true
  } while (performance.now() < endMs)
  return false
}

/** How long the disk of `directory` needs to make 4 KiB durable. */
function flushMs(directory: string): number {
  const file = openSync(join(directory, 'flush'), 'w')
  const block = new Uint8Array(4096)
  const times = Array.from({ length: FLUSHES_TIMED }, (_, at) => {
    writeSync(file, block, 0, block.length, at % 2)
    const fromMs = performance.now()
    fdatasyncSync(file)
    return performance.now() - fromMs
  })
  closeSync(file)
  return median(times)
}

/** What a reader needs to judge the figures, and nothing that names this machine. */
export function describeMachine(directory: string) {
  return {
    processor: cpus()[0]?.model.trim() ?? 'unknown',
    processors: PROCESSORS,
    memoryGb: Math.round(totalmem() / 1024 ** 3),
    kernel: `Linux ${release().replace(/-.*/, '')}`,
    flushMs: Number(flushMs(directory).toFixed(2)),
    node: process.version,
  }
}
