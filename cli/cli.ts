#!/usr/bin/env node
/**
 * The executable `raft-p2p`: parses the command line by the table in table.ts and runs one command.
 * It must never print a stack trace unless `--log-level debug` asks for it.
 *
 * The shebang line passes no flags to node: BusyBox and the shims of pnpm do not understand
 * `env -S`.
 */
// These come first: signals must be handled, and secrets hidden, before anything else is loaded.
import './signals.ts'
import './exact-arguments.ts'
import './hide-arguments.ts'
import { CommanderError } from 'commander'
import { unwritable } from '../base/files/file-errors.ts'
import { clusterFlagAdder } from './advice.ts'
import { EXIT, type Io, reportFailure, UsageError } from './command.ts'
import { parseCommandLine } from './program.ts'
import { closeOutput, IN_SHELL, isHarmless, standardInput, standardOutput } from './stdio.ts'
import { TABLE } from './table.ts'

// A larger thread pool lets more chunks be written at a time, and keeps hung fsyncs from holding up
// name lookups. The pool's size is set at the first asynchronous file operation. The executable is
// CommonJS, because the loader of ES modules would do such an operation before this line runs.
process.env.UV_THREADPOOL_SIZE ??= '32'

// The REPL runs some commands as child processes, which must end when the REPL does.
if (process.env[IN_SHELL]) process.once('disconnect', () => process.kill(process.pid, 'SIGINT'))

const io: Io = {
  // This is a getter because Node creates the stdin stream at its first use, and most commands
  // never read it.
  get stdin() {
    return standardInput()
  },
  stdout: standardOutput(),
  stderr: process.stderr,
  env: process.env,
  ...(!process.env[IN_SHELL] && { addClusterFlags: clusterFlagAdder({ flags: {} }, process.env) }),
}

async function perform(argv: readonly string[]): Promise<number> {
  const { spec, invocation } = await parseCommandLine(argv, io)
  const run = await spec.load(TABLE)
  if (!('context NAME' in spec.flags) || spec.isOffline?.(invocation)) return run(invocation)
  // In the REPL, hints get no cluster flags. The REPL runs a pasted hint on the cluster that it is
  // connected to, and refuses those flags.
  if (!io.env[IN_SHELL]) io.addClusterFlags = clusterFlagAdder(invocation, io.env)
  const { withContext } = await import('../client/locate/saved-contexts.ts')
  return run(withContext(invocation))
}

/**
 * Runs the command line and returns the exit code. The commander package prints its own parse
 * errors; with --json they are printed here instead.
 */
async function main(argv: readonly string[]): Promise<number> {
  const json = argv.includes('--json')
  const level = /\0--log-level[=\0](\w+)/.exec(`\0${argv.join('\0')}`)?.[1]
  const debug = (level ?? io.env.RAFT_P2P_LOG_LEVEL) === 'debug'
  process.on('uncaughtException', (error) => {
    process.exit(reportFailure(error, { io, json, debug }))
  })
  io.stdout.on('error', outputFailed)
  try {
    return await perform(argv)
  } catch (error) {
    if (!(error instanceof CommanderError)) return reportFailure(error, { io, json, debug })
    if (error.exitCode === 0) return EXIT.ok
    if (json)
      reportFailure(new UsageError(error.message.replace(/^error: /, '')), { io, json, debug })
    return EXIT.usage
  }
}

/**
 * Ends the process when stdout cannot be written. A closed pipe ends it silently, unless the output
 * is useless when truncated, as a backup is. Any other failure goes to stderr, even under --json.
 */
function outputFailed(error: Error): never {
  if (isHarmless(error)) process.exit()
  process.exit(reportFailure(unwritable('stdout', error), { io, json: false, debug: false }))
}

/**
 * Runs the command, and exits as soon as the output is flushed: a timer or socket that a command
 * left open must not keep the process alive.
 */
main(process.argv.slice(2)).then((code) => {
  process.exitCode = code
  io.stdout.write('', (error) => {
    const failure = error ? (io.stdout.errored ?? error) : closeOutput()
    if (failure !== null) outputFailed(failure)
    io.stderr.write('', () => process.exit(code))
  })
})
