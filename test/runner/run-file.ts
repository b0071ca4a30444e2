/**
 * Runs one test file as a process group of its own, within its time limit, and collects what it
 * printed. Where permitted, the file also gets its own network, process table and mounts. Only
 * processes of that group are ended, by the group's id.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import {
  chmodSync,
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
import { ROOT } from './options.ts'
import type { Plan } from './plan.ts'
import type { Time } from './times.ts'

/**
 * How long processes that a test left behind may take to end by themselves once the file's own
 * process is gone.
 */
const LEFTOVER_GRACE_MS = 2000
const POLL_MS = 50
const WRAPPER = join(ROOT, 'test/runner/wrapper.sh')
const OWN_PROCESSES = ['unshare', '--pid', '--fork', '--kill-child', '--mount-proc']
const OWN_NETWORK = ['--net', 'env', 'TEST_OWN_NETWORK=true']
/** For Node's `--import`. */
export const TYPESCRIPT = new URL('./typescript.mjs', import.meta.url).href

export interface Finished extends Time {
  /** As in a shell, it is 128 + N after signal N. It is null if the wrapper was killed too. */
  readonly exitCode: number | null
  readonly timedOut: boolean
  /**
   * The command lines of the group's processes that were still there after the grace time, and were
   * killed.
   */
  readonly leftovers: readonly string[]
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
 * What a test's process may see. The DHT is private (nothing may leave this machine), data and
 * caches lie in a directory that goes away with the file, and nothing of the caller's own raft-p2p
 * settings leaks in.
 */
function testEnvironment(directory: string): NodeJS.ProcessEnv {
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('RAFT_P2P_'))
  return {
    ...Object.fromEntries(inherited),
    RAFT_P2P_DHT: 'private',
    RAFT_P2P_DATA_ROOT: join(directory, 'data'),
    XDG_CACHE_HOME: join(directory, 'cache'),
    XDG_DATA_HOME: join(directory, 'share'),
    NO_COLOR: '1',
    // Otherwise a point would come after a minute, in the middle of one test or another.
    TEST_FIRST_POINT_MS: '3600000',
    // Tests must not depend on this machine's certificate authorities. Only npm needs them
    // (support/process/installed.ts).
    NODE_EXTRA_CA_CERTS: undefined,
    TEST_REGISTRY_CA_CERTS: process.env.NODE_EXTRA_CA_CERTS,
    TEST_OWN_NETWORK: undefined,
  }
}

/** Namespaces need Linux, root, util-linux and iproute2. */
export function canIsolate(): boolean {
  const command = [...OWN_PROCESSES, ...OWN_NETWORK, 'sh', WRAPPER, 'true']
  return spawnSync('sh', ['-c', '"$@" 3<>/dev/null', 'sh', ...command]).status === 0
}

/** Waits for the wrapper's three lines: the exit status, its own CPU time, and its children's. */
function endOf(wrapper: ChildProcess): Promise<Pick<Finished, 'exitCode' | 'cpuMs'>> {
  return new Promise((resolve) => {
    let text = ''
    wrapper.stdio[3]?.on('data', (data) => {
      text += data
      const [status, , children = '', rest] = text.split('\n')
      if (rest === undefined) return
      let cpuMs = 0
      for (const [, minutes, seconds] of children.replaceAll(',', '.').matchAll(/(\d+)m(.+?)s/g)) {
        cpuMs += 1000 * (60 * Number(minutes) + Number(seconds))
      }
      resolve({ exitCode: Number(status), cpuMs })
    })
    wrapper.once('close', (exitCode) => resolve({ exitCode, cpuMs: 0 }))
  })
}

export async function runFile(
  plan: Plan,
  { script, isIsolated, env }: { script: string; isIsolated: boolean; env: NodeJS.ProcessEnv },
): Promise<Finished> {
  // Unix socket paths are limited to about 100 bytes, so the name is short.
  const directory = mkdtempSync(join(tmpdir(), 't'))
  // It serves as TMPDIR in the namespaces, also for tests that run as another user.
  if (isIsolated) chmodSync(directory, 0o1777)
  const log = join(directory, 'test.log')
  // With a pipe, a process that outlives the test could hold the runner by keeping it open.
  const sink = openSync(log, 'a')
  const [program = '', ...args] = [
    ...(isIsolated ? [...OWN_PROCESSES, ...(plan.registry ? [] : OWN_NETWORK)] : []),
    ...['sh', WRAPPER, process.execPath, '--import', TYPESCRIPT, script],
  ]
  const startedMs = performance.now()
  const wrapper = spawn(program, args, {
    cwd: ROOT,
    detached: true,
    env: { ...testEnvironment(directory), ...(isIsolated && { TMPDIR: directory }), ...env },
    stdio: ['ignore', sink, sink, 'pipe'],
  })
  closeSync(sink)
  const group = wrapper.pid
  if (group === undefined) throw new Error(`cannot start ${plan.path}`)
  running.add(group)
  const closed = once(wrapper, 'close')
  let timedOut = false
  const timer = setTimeout(() => {
    timedOut = true
    signalGroup(group, 'SIGKILL')
  }, plan.timeoutMs * patience())
  const end = await endOf(wrapper)
  const wallMs = performance.now() - startedMs
  clearTimeout(timer)
  const leftovers = timedOut ? [] : await livingAfter(group, LEFTOVER_GRACE_MS * patience())
  // The exit of the wrapper ends every process in its namespace, also outside the group.
  wrapper.stdio[3]?.destroy()
  await closed
  signalGroup(group, 'SIGKILL')
  await livingAfter(group, LEFTOVER_GRACE_MS)
  running.delete(group)
  const output = readFileSync(log, 'utf8')
  rmSync(directory, { recursive: true, force: true, maxRetries: 3 })
  return { ...end, wallMs, timedOut, leftovers, output }
}

/**
 * Waits until the group is empty, for at most `graceMs`. Returns the command lines of what is left.
 */
async function livingAfter(group: number, graceMs: number): Promise<string[]> {
  const deadlineMs = Date.now() + graceMs
  for (;;) {
    const living = livingIn(group).filter((command) => !command.includes(WRAPPER))
    if (living.length === 0 || Date.now() > deadlineMs) return living
    await new Promise((resolve) => setTimeout(resolve, POLL_MS))
  }
}

/**
 * A zombie that its adopter has not reaped yet still answers to signal 0, but it holds nothing: it
 * does not count.
 */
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
