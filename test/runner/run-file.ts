/**
 * Runs one test file as a process group of its own, within its time limit, and collects what it printed. Ends only
 * processes of that group, by the group's own id.
 */
import { spawn } from 'node:child_process'
import {
  closeSync,
  existsSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { patience } from '../support/patience.ts'
import type { Plan } from './plan.ts'

/** How long processes that a test left behind may take to end by themselves once the file's own process is gone. */
const LEFTOVER_GRACE_MS = 2000
const POLL_MS = 50
/** For Node's `--import`. */
export const TYPESCRIPT = new URL('./typescript.mjs', import.meta.url).href
/**
 * V8 optimizes a function only after fifteen times the usual work: most files end so soon that it would take more time than it saves. For the
 * others it makes no difference. Node 24 has no such option.
 */
const FLAGS = process.versions.node.startsWith('20.') ? ['--interrupt-budget=1000000'] : []

export interface Finished {
  readonly exitCode: number | null
  readonly signal: string | null
  readonly timedOut: boolean
  /** The command lines of the group's processes that were still there after the grace time, and were killed. */
  readonly leftovers: readonly string[]
  readonly durationMs: number
  /** Of the file's process and of those that it waited for. 0 where there is no /proc. */
  readonly processorMs: number
  /** stdout and stderr as they came. */
  readonly output: string
}

const running = new Set<number>()

/** Kills every group that is still running; for the runner's own end by a signal. */
export function killAll(): void {
  for (const group of running) signalGroup(group, 'SIGKILL')
}

/** False when no process of the group is left. */
function signalGroup(group: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(-group, signal)
  } catch {
    return false
  }
}

/**
 * What a test's process may see. The DHT is private (nothing may leave this machine), data and caches lie in a
 * directory that goes away with the file, and nothing of the caller's own raft-p2p settings leaks in.
 */
export function testEnvironment(directory: string, isShortRun: boolean): NodeJS.ProcessEnv {
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('RAFT_P2P_'))
  return {
    ...Object.fromEntries(inherited),
    RAFT_P2P_DHT: 'private',
    RAFT_P2P_DATA_ROOT: join(directory, 'data'),
    XDG_CACHE_HOME: join(directory, 'cache'),
    XDG_DATA_HOME: join(directory, 'share'),
    NO_COLOR: '1',
    // With this variable Node 20 reads all certificates at every start, which then takes three times as long. Only npm needs them
    // (process/installed.ts).
    NODE_EXTRA_CA_CERTS: undefined,
    TEST_REGISTRY_CA_CERTS: process.env.NODE_EXTRA_CA_CERTS,
    // Read by support/short-run.ts.
    TEST_RUN: isShortRun ? 'short' : 'long',
  }
}

interface Exit {
  readonly code: number | null
  readonly signal: string | null
  readonly processorMs: number
}

let countedMs = 0

/**
 * The processor time of children of this process that ended since the last call. Called when a file's process ends, it is that of the
 * file: the system adds it up in the moment before.
 */
function endedProcessorMs(): number {
  if (!existsSync('/proc/self/stat')) return 0
  // After the name in parentheses: state and ten more, then utime, stime, cutime, cstime, in ticks of 10 ms.
  const fields = readFileSync('/proc/self/stat', 'utf8')
    .replace(/^.*\) /s, '')
    .split(' ')
  const totalMs = (Number(fields[13]) + Number(fields[14])) * 10
  const endedMs = totalMs - countedMs
  countedMs = totalMs
  return endedMs
}

export async function runFile(
  plan: Plan,
  options: {
    readonly root: string
    readonly scratch: string
    readonly isShortRun: boolean
    /** The bundle of the file, or its source. */
    readonly script: string
    /** The folder in which the package is installed, if it is. */
    readonly installed: string | undefined
    /** More variables. */
    readonly env: NodeJS.ProcessEnv
  },
): Promise<Finished> {
  // Unix socket paths are limited to about 100 bytes, so the directories' names are short and lie near the root.
  const directory = mkdtempSync(join(tmpdir(), 'rpt-'))
  const log = join(options.scratch, `${plan.path.replaceAll('/', '-')}.log`)
  // A file instead of a pipe: a process that outlives the test cannot hold the runner by keeping the pipe open.
  const sink = openSync(log, 'a')
  const startedMs = Date.now()
  // What ended before the first file, such as a build, belongs to none.
  if (running.size === 0) endedProcessorMs()
  const child = spawn(process.execPath, [...FLAGS, '--import', TYPESCRIPT, options.script], {
    cwd: options.root,
    detached: true,
    env: {
      ...testEnvironment(directory, options.isShortRun),
      ...options.env,
      // Read by process/harness.ts.
      TEST_INSTALLED: plan.packed ? options.installed : undefined,
    },
    stdio: ['ignore', sink, sink],
  })
  closeSync(sink)
  const group = child.pid
  if (group === undefined) throw new Error(`cannot start ${plan.path}`)
  running.add(group)
  let timedOut = false
  let timer: NodeJS.Timeout
  const endWhenTimeIsUp = (): void => {
    const leftMs = startedMs + plan.timeoutMs * patience() - Date.now()
    timedOut = leftMs <= 0
    if (timedOut) signalGroup(group, 'SIGKILL')
    else timer = setTimeout(endWhenTimeIsUp, leftMs)
  }
  timer = setTimeout(endWhenTimeIsUp, plan.timeoutMs)
  const end = await new Promise<Exit>((resolve) => {
    child.once('exit', (code, signal) => resolve({ code, signal, processorMs: endedProcessorMs() }))
  })
  clearTimeout(timer)
  const leftovers = timedOut ? [] : await livingAfter(group, LEFTOVER_GRACE_MS)
  signalGroup(group, 'SIGKILL')
  await livingAfter(group, LEFTOVER_GRACE_MS)
  running.delete(group)
  rmSync(directory, { recursive: true, force: true })
  return {
    exitCode: end.code,
    signal: end.signal,
    timedOut,
    leftovers,
    durationMs: Date.now() - startedMs,
    processorMs: end.processorMs,
    output: readFileSync(log, 'utf8'),
  }
}

/** Waits until the group is empty, for at most `graceMs`. Returns the command lines of what is left. */
async function livingAfter(group: number, graceMs: number): Promise<string[]> {
  const deadlineMs = Date.now() + graceMs
  for (;;) {
    const living = livingIn(group)
    if (living.length === 0 || Date.now() > deadlineMs) return living
    await new Promise((resolve) => setTimeout(resolve, POLL_MS))
  }
}

/** A zombie that its adopter has not reaped yet still answers to signal 0, but it holds nothing: it does not count. */
function livingIn(group: number): string[] {
  if (!signalGroup(group, 0)) return []
  if (!existsSync('/proc/self/stat')) return [`process group ${group}`]
  return readdirSync('/proc').flatMap((pid) => {
    if (!/^\d+$/.test(pid)) return []
    try {
      // After the name in parentheses: state, ppid, pgrp.
      const [state, , pgrp] = readFileSync(`/proc/${pid}/stat`, 'utf8')
        .replace(/^.*\) /s, '')
        .split(' ')
      if (Number(pgrp) !== group || state === 'Z' || state === 'X') return []
      return readFileSync(`/proc/${pid}/cmdline`, 'utf8')
        .replace(/[\0\s]+/g, ' ')
        .trim()
    } catch {
      return []
    }
  })
}
