/** The state machine that `--machine FILE` or `--machine-exec CMD` names. */
import { isUtf8 } from 'node:buffer'
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { INPUT_BYTES_MAX, readFileBytes } from '../../base/text/read.ts'
import { givenOptions } from '../../client/locate/named-cluster.ts'
import { machineOf } from '../../node/machines/define-machine.ts'
import { Program, type ProgramParts } from '../../node/machines/program.ts'
import { ProgramMachine } from '../../node/machines/program-machine.ts'
import { watchMachine } from '../../node/machines/watchdog.ts'
import type { ConfigurationRecord } from '../../node/raft/types.ts'
import { KvMachine } from '../../node/state/kv/kv.ts'
import type { StateMachine } from '../../node/state/machine.ts'
import { type NodeOptions, resolveOptions } from '../../options/config.ts'
import { type Log, logInto } from '../../options/log.ts'
import { type Invocation, UsageError } from '../command.ts'

const NOT_UTF8 =
  'the module is not valid UTF-8, and the runtime reads its other bytes as U+FFFD. Save it as UTF-8'

/** Loads the custom state machine. Returns null if the node runs the built-in key-value store. */
export async function ownMachine(options: NodeOptions, log: Log): Promise<StateMachine | null> {
  const { machineExec: command, machineTimeoutMs: timeoutMs } = options
  if ([command, options.machine, options.functions].filter(Boolean).length > 1) {
    throw new UsageError('a node takes only one of --machine, --machine-exec and --functions')
  }
  if (command !== null) return startProgram({ command, timeoutMs, log })
  if (options.machine === null) return null
  if (!isSavedAsUtf8(options.machine))
    log('warn', 'machine.encoding', { file: options.machine, detail: NOT_UTF8 })
  const machine = await loadMachine(options.machine)
  watchMachine(machine, options)
  return machine
}

/**
 * Returns the state machine for a command that reads a cluster's data offline. It must be the state
 * machine named in `record`, the cluster's configuration, because another would compute a different
 * state from the same log; otherwise this throws UsageError. A null `record` accepts any state
 * machine. `any-version` accepts another version of the named one, which is safe for loading a
 * snapshot.
 */
export async function machineFor(
  invocation: Invocation,
  record: ConfigurationRecord | null,
  version: 'same-version' | 'any-version',
): Promise<StateMachine> {
  const given = givenOptions(invocation, invocation.flags)
  const ofMachine = new Map([...given].filter(([flag]) => flag.startsWith('machine')))
  const options = resolveOptions(ofMachine, { topic: '', isPhrase: false, isTty: true })
  const machine = await ownMachine(
    options,
    logInto(() => {}, 'error'),
  )
  const own = machine === null ? null : (machine.name ?? 'unnamed')
  const theirs = record === null ? own : (record.settings.machine ?? null)
  const compared = (name: unknown): unknown =>
    version === 'any-version' && typeof name === 'string' ? name.replace(/(?!^)@[^@]*$/, '') : name
  if (compared(theirs) === compared(own)) return machine ?? new KvMachine()
  throw new UsageError(
    theirs === null
      ? 'this is data of the key-value store: leave out --machine and --machine-exec'
      : `this is data of the state machine "${theirs}": name it with --machine or --machine-exec`,
  )
}

function startProgram(parts: ProgramParts): StateMachine {
  try {
    const program = new Program(parts)
    process.once('exit', () => program.close())
    return new ProgramMachine(program)
  } catch (error) {
    throw new UsageError(
      `--machine-exec '${parts.command}' does not start: ${(error as Error).message}. The program ` +
        'prints {"name": "..."} first, and flushes stdout after each line: see docs/guide/any-language.md',
    )
  }
}

/**
 * Whether the file is valid UTF-8. An unreadable file counts as valid, so that the later `import()`
 * reports the real error.
 */
function isSavedAsUtf8(path: string): boolean {
  try {
    return isUtf8(readFileBytes(path, INPUT_BYTES_MAX.module))
  } catch {
    return true
  }
}

async function loadMachine(path: string): Promise<StateMachine> {
  let exported: unknown
  try {
    exported = ((await import(pathToFileURL(resolve(path)).href)) as { default?: unknown }).default
  } catch (error) {
    const message = isSavedAsUtf8(path) ? (error as Error).message : NOT_UTF8
    const isScript = /Unexpected token 'export'|outside a module/.test(message)
    const advice = isScript ? '. Name it .mjs, or set "type": "module" in package.json' : ''
    throw new UsageError(`--machine ${path} cannot be loaded: ${message}${advice}`)
  }
  const machine = machineOf(exported)
  if (typeof machine !== 'string') return machine
  throw new UsageError(
    `--machine ${path} must export a state machine by default, such as ` +
      `{ initial: {}, commands: { ... } }; what it exports has no ${machine}()`,
  )
}
