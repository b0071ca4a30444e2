/**
 * Runs the program of `--dns-hook` once, with the arguments that the `exec` provider of the ACME
 * client lego passes.
 */
import { spawn } from 'node:child_process'
import type { Log } from '../../options/log.ts'

export type TxtRecord = Readonly<Record<'name' | 'value', string>>

export interface HookProgram {
  readonly path: string
  readonly timeoutMs: number
  /**
   * The topic, which is kept out of the hook's environment. A variable of any name may hold it, as
   * in `join "$TOPIC"`.
   */
  readonly topic: string
  readonly log: Log
}

const OUTPUT_CHARS_MAX = 2000
/**
 * How long to wait for the pipes after the hook has exited. A background process of the hook may
 * keep them open.
 */
const DRAIN_MS = 200

/**
 * Runs the hook. Its output goes only to this machine's log, because it may show the DNS provider's
 * token.
 */
export async function runHook(
  { path, timeoutMs, topic, log }: HookProgram,
  action: 'present' | 'cleanup',
  { name, value }: TxtRecord,
  signal: AbortSignal,
): Promise<void> {
  signal.throwIfAborted()
  const env = Object.fromEntries(
    Object.entries(process.env).filter(
      ([variable, text]) => !variable.startsWith('RAFT_P2P_') && text?.trim() !== topic,
    ),
  )
  // In a process group of its own, the hook can be killed with its children.
  const child = spawn(path, [action, name, value], {
    env,
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  const pipes = [child.stdout, child.stderr]
  let output = ''
  for (const pipe of pipes)
    pipe?.on('data', (piece: Buffer) => {
      output = `${output}${piece}`.slice(-OUTPUT_CHARS_MAX)
    })
  const kill = (): void => {
    try {
      if (child.pid !== undefined) process.kill(-child.pid, 'SIGKILL')
    } catch {
      child.kill('SIGKILL')
    }
  }
  signal.addEventListener('abort', kill)
  let late: NodeJS.Timeout | undefined
  const reason = await new Promise<string | null>((resolve) => {
    late = setTimeout(() => {
      kill()
      resolve(`must end within the ${timeoutMs / 1000} s of --dns-timeout, but did not`)
    }, timeoutMs)
    child.on('error', ({ code }: NodeJS.ErrnoException) =>
      resolve(`must be executable, but did not start (${code})`),
    )
    child.on('exit', (code, killedBy) => {
      clearTimeout(late)
      setTimeout(
        resolve,
        DRAIN_MS,
        code === 0
          ? null
          : `must exit with 0, but ended with ${code ?? killedBy}; its output is in that node's log`,
      )
    })
  })
  clearTimeout(late)
  signal.removeEventListener('abort', kill)
  for (const pipe of pipes) pipe?.destroy()
  if (reason === null) return
  log('warn', 'domain.hook-failed', { action, record: name, reason, output })
  throw new Error(`the hook "${path} ${action} ${name}" ${reason}`)
}
