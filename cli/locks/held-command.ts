/** Runs another command while this process holds a lock or an office, and ends it when that is lost. */
import { spawn } from 'node:child_process'
import { constants } from 'node:os'
import type { Client, Held } from '../../client/client.ts'
import { CommandError, type ExitCode, type Invocation } from '../command.ts'
import { onEndingSignal } from '../signals.ts'

/** Of the lease. Its last tenth is left when the lock is lost, so the command has ended before another process can have the lock. */
const END_SHARE = 0.05
const SIGNALED = 128

interface HeldCommand {
  readonly client: Client
  /** The file and its arguments. */
  readonly command: readonly string[]
  /** Was asked for with `outlivesProcess`: the command may go on when this process is gone. */
  readonly held: Held
  readonly ttlMs: number
  /** Where the command finds the token. */
  readonly tokenVariable: string
}

/** Resolves with the exit code, or 128 and the number of the signal that ended it, as shells do. */
export function runHeldCommand(
  { io }: Invocation,
  { client, command, held, ttlMs, tokenVariable }: HeldCommand,
): Promise<ExitCode> {
  const [file = '', ...args] = command
  const env = { ...io.env, [tokenVariable]: String(held.token) }
  const child = spawn(file, args, { stdio: 'inherit', env })
  // Others wait no longer when both processes are gone.
  if (child.pid !== undefined) void client.endLeaseWith(held.lease, [child.pid])
  // Ctrl-C reaches both processes. Then the command decides when it ends.
  onEndingSignal((signal) => signal !== 'SIGINT' && child.kill(signal))
  let timer: NodeJS.Timeout | undefined
  const end = () => {
    child.kill('SIGTERM')
    timer = setTimeout(() => child.kill('SIGKILL'), ttlMs * END_SHARE)
  }
  if (held.signal.aborted) end()
  else held.signal.addEventListener('abort', end)
  return new Promise<ExitCode>((resolve, reject) => {
    child.on('error', ({ message }) => {
      // Also told when a command of another user, such as sudo, takes no signal. It goes on then, and so does the lock.
      if (child.pid !== undefined) return
      reject(new CommandError('command-failed', `the command did not start: ${message}`))
    })
    child.once('exit', (code, signal) => {
      resolve(code ?? SIGNALED + (signal === null ? 0 : constants.signals[signal]))
    })
  }).finally(() => {
    clearTimeout(timer)
    held.signal.removeEventListener('abort', end)
  })
}
