/**
 * The program of `--machine-exec`, and its protocol (docs/guide/any-language.md). The node can
 * rebuild the program's state from a `Journal`, a snapshot plus the commands since, so the process
 * may end at any time.
 */
import { decodeJsonObject } from '../../base/json.ts'
import { encodeAsciiJson } from '../../base/pure/ascii-json.ts'
import type { Log } from '../../options/log.ts'
import { versionedName } from '../state/defined/defined-machine.ts'
import { MachineError } from '../state/machine.ts'
import { LineProcess } from './line-process.ts'

export interface ProgramParts {
  readonly command: string
  readonly timeoutMs: number
  readonly log: Log
}

/** One state of the program: its last snapshot, and the commands since. */
export interface Journal {
  /**
   * The program's answer to `snapshot`, byte for byte. Parsing it would round large numbers and
   * reorder keys.
   */
  snapshot: Buffer
  commands: { readonly request: Uint8Array; readonly result: Uint8Array }[]
}

interface Answer {
  /** The encoded result for the client (protocol/calls.ts). */
  readonly result: Uint8Array
  /**
   * The command failed and may have changed the state, so the state must be restored from the
   * journal.
   */
  readonly undo: boolean
}

/**
 * A request gets a second attempt after a failure, because the first may have gone to a process
 * that died long before.
 */
const ATTEMPTS = 2
const SHOWN_BYTES_MAX = 200
const SNAPSHOT = encodeAsciiJson({ type: 'snapshot' })

/**
 * A request whose process fails is repeated in a new process. If that fails too, the method throws
 * MachineError.
 */
export class Program {
  /** The program's name with its version, such as `votes@2`. */
  readonly name: string
  /** The snapshot before the first command. */
  readonly initial: Buffer
  readonly log: Log
  readonly #parts: ProgramParts
  #process: LineProcess | null = null
  /** The journal whose state the process holds, or null if its state is unknown. */
  #loaded: Journal | null = null
  #twin: Program | null = null

  /**
   * Starts the process and tests its `snapshot` and `restore` right away, so that a flaw in them
   * shows now and not only after a crash.
   */
  constructor(parts: ProgramParts) {
    this.#parts = parts
    this.log = parts.log
    try {
      const process = this.#start()
      this.name = nameOf(process)
      this.initial = demand(process, SNAPSHOT)
      restore(process, { snapshot: this.initial, commands: [] })
    } catch (error) {
      this.close()
      throw error
    }
  }

  /**
   * Runs the command, and adds it to the journal unless the program asks to undo it. `what` names
   * the request in messages.
   */
  apply(journal: Journal, request: Uint8Array, what: string): Uint8Array {
    const { result, undo } = this.#attempt(journal, what, (process) => ask(process, request))
    if (undo) {
      this.#loaded = null
      this.log('warn', 'machine.skipped', { what, answer: shown(result) })
    } else journal.commands.push({ request, result })
    return result
  }

  query(journal: Journal, request: Uint8Array, what: string): Uint8Array {
    return this.#attempt(journal, what, (process) => ask(process, request)).result
  }

  /** Replaces the commands of the journal by a new snapshot. */
  compact(journal: Journal): void {
    if (journal.commands.length === 0) return
    journal.snapshot = this.snapshot(journal)
    journal.commands = []
  }

  snapshot(journal: Journal): Buffer {
    return this.#attempt(journal, 'a snapshot', (process) => demand(process, SNAPSHOT))
  }

  /** Restores a snapshot, and returns the snapshot that the program then prints. */
  reprint(snapshot: Buffer): Buffer {
    return this.snapshot({ snapshot, commands: [] })
  }

  /**
   * Starts the *twin*, a second process of the program that answers queries (query-guard.ts).
   * Returns null if it fails to start.
   */
  startTwin(): Program | null {
    try {
      const twin = new Program(this.#parts)
      this.#twin = twin
      if (twin.name !== this.name)
        throw new Error(
          `a second process of the program calls itself "${twin.name}", not "${this.name}": the "name" in its first line must be the same at every start`,
        )
    } catch (error) {
      this.#twin?.close()
      this.#twin = null
      this.log('warn', 'machine.no-second-process', { reason: (error as Error).message })
    }
    return this.#twin
  }

  /**
   * Called on the twin, to keep it up to date: runs the journal's newest command, which the first
   * process has already run. Returns false only if the two results differ. Does nothing if the twin
   * does not have this journal loaded.
   */
  follow(journal: Journal, what: string): boolean {
    const process = this.#process
    const command = journal.commands.at(-1)
    if (this.#loaded !== journal || process === null || command === undefined) return true
    try {
      if (Buffer.compare(ask(process, command.request).result, command.result) === 0) return true
      this.#loaded = null
      return false
    } catch (error) {
      this.#stop()
      this.log('warn', 'machine.restarting', { what, reason: (error as Error).message })
      return true
    }
  }

  /**
   * Kills the process, and the twin if there is one. Idempotent. The next request starts a new
   * process.
   */
  close(): void {
    this.#stop()
    this.#twin?.close()
  }

  #stop(): void {
    this.#process?.kill()
    this.#process = null
    this.#loaded = null
  }

  #attempt<T>(journal: Journal, what: string, run: (process: LineProcess) => T): T {
    for (let attempt = 1; ; attempt++) {
      try {
        return run(this.#processWith(journal))
      } catch (error) {
        this.#stop()
        const reason = (error as Error).message
        if (attempt === ATTEMPTS) throw new MachineError({ name: this.name, what, reason })
        this.log('warn', 'machine.restarting', { what, reason })
      }
    }
  }

  #processWith(journal: Journal): LineProcess {
    let process = this.#process
    if (process === null) {
      process = this.#start()
      const name = nameOf(process)
      if (name !== this.name)
        throw new Error(
          `it calls itself "${name}" after a restart, but must keep the name "${this.name}"`,
        )
    }
    if (this.#loaded !== journal) restore(process, journal)
    this.#loaded = journal
    return process
  }

  #start(): LineProcess {
    this.#process = new LineProcess(this.#parts.command, this.#parts.timeoutMs)
    return this.#process
  }
}

function nameOf(process: LineProcess): string {
  const line = process.read()
  const { name, version } = decodeJsonObject(line) ?? {}
  if (typeof name === 'string' && name !== '') return versionedName({ name, version })
  throw new Error(`its first line has no "name": ${shown(line)}`)
}

function restore(process: LineProcess, { snapshot, commands }: Journal): void {
  const fields = snapshot.subarray(0, snapshot.lastIndexOf('}'))
  demand(process, Buffer.concat([fields, Buffer.from(',"type":"restore"}')]))
  for (const { request, result } of commands) {
    const again = ask(process, request).result
    if (Buffer.compare(again, result) === 0) continue
    throw new Error(
      `it answered an earlier command with ${shown(result)}, and after a restore with ` +
        `${shown(again)}: it is not deterministic, or its snapshot lacks a part of its state`,
    )
  }
}

function ask(process: LineProcess, request: Uint8Array): Answer {
  process.write(request)
  const line = process.read()
  const { value, error, undo } = decodeJsonObject(line) ?? {}
  if (typeof error === 'string') return { result: encodeAsciiJson({ error }), undo: undo === true }
  if (value !== undefined) return { result: encodeAsciiJson({ value }), undo: false }
  throw new Error(`its answer has neither "value" nor "error": ${shown(line)}`)
}

/** Sends a request that the program must not refuse. Returns the line of the answer. */
function demand(process: LineProcess, request: Uint8Array): Buffer {
  process.write(request)
  const line = process.read()
  const { value, error } = decodeJsonObject(line) ?? {}
  if (value !== undefined && typeof error !== 'string') return line
  throw new Error(`it must answer ${shown(request)} with a "value", not with ${shown(line)}`)
}

function shown(line: Uint8Array): string {
  return Buffer.from(line.subarray(0, SHOWN_BYTES_MAX)).toString()
}
