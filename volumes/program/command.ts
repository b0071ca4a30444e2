/** Starts the command of `run` on the volume, and watches it. */

import { CommandError } from '../../base/command-error.ts'
import { SYSTEM_CLOCK } from '../../client/coordination/clock.ts'
import { linkedSignal, onAbort } from '../../client/signals.ts'
import { durationText } from '../../diagnosis/finding.ts'
import { LocalCopy } from '../copy/local-copy.ts'
import type { VolumeFolder } from '../folder.ts'
import { FileSystem } from '../fuse/file-system.ts'
import { untilHung } from '../health.ts'
import type { Launcher, RunEnd, Site } from '../launcher.ts'
import { listeners, OwnTargets, reserveTargets } from '../targets.ts'
import { titleOf } from './beside.ts'
import type { Covers } from './covers.ts'
import { OutputPipes } from './pipes.ts'
import { Program } from './program.ts'

/** A program that does not handle SIGTERM ends with 143. */
const STOPPED_CODES = [0, 143]
/** A stop that takes longer than this is announced. */
const QUIET_STOP_MS = 5000
const EXPOSURE_CHECK_MS = 5000

export interface CommandParts {
  readonly command: readonly string[]
  readonly folder: VolumeFolder
  readonly env: NodeJS.ProcessEnv
  /** The ports at which the program listens. */
  readonly targets: readonly number[]
  /** The path of `--health`, at the first of these ports. */
  readonly health: string | null
  /** Returns what the program must not see of this machine, at each of its starts. */
  readonly covers: () => Promise<Covers>
  readonly stopMs: number
  readonly clusterId: string
  readonly say: (line: string) => void
}

export class CommandLauncher implements Launcher {
  readonly stopMs: number
  /** The program, while it runs here. */
  program: Program | null = null
  readonly #parts: CommandParts
  readonly #exposed = new Set<number>()

  constructor(parts: CommandParts) {
    this.#parts = parts
    this.stopMs = parts.stopMs
  }

  async mayLead(): Promise<boolean> {
    return true
  }

  /** A machine that cannot mount must say so now, and not when it has to take over. */
  async tryMount(): Promise<void> {
    const { folder, env, covers } = this.#parts
    const copy = LocalCopy.empty(folder.contents, 0o700)
    const code = await new Program({
      folder: folder.path,
      env,
      files: new FileSystem({ copy, isLocal: () => false }),
      room: () => null,
      onFailure() {},
      synced: null,
      covers: await covers(),
      command: ['true'],
      cwd: '/',
    }).ended
    if (code !== 0 && code !== null)
      throw new CommandError(
        'unsupported',
        `a program must be able to start on the volume, but \`true\` has ended with exit code ${code}`,
      )
  }

  async requireStartable(): Promise<void> {
    const { problem, release } = await reserveTargets(this.#parts.targets)
    release()
    if (problem !== null)
      throw new CommandError('io', problem, 'Stop that process, or give the program another port')
  }

  async run(site: Site): Promise<RunEnd> {
    const { problem, release } = await reserveTargets(this.#parts.targets)
    return problem === null ? this.#run(site).finally(release) : { is: 'unstarted', problem }
  }

  async #run({ term, gate, session, stop, serve, print }: Site): Promise<RunEnd> {
    const {
      command,
      folder,
      env,
      stopMs,
      say,
      health,
      targets: [port = 0],
    } = this.#parts
    const covers = await this.#parts.covers()
    if (stop.aborted || term.ended.aborted) return { is: 'finished' }
    await using pipes = new OutputPipes(print)
    const ageMs = SYSTEM_CLOCK.measure()
    const title = titleOf(term.store.name, this.#parts.clusterId) + folder.path
    const output = pipes.descriptors
    const program = new Program({
      ...session,
      command,
      folder: folder.path,
      env,
      covers,
      output,
      title,
    })
    this.program = program
    const targets = new OwnTargets(program.processes, say)
    serve(targets)
    const watching = linkedSignal(stop)
    const hung =
      health === null ? null : untilHung({ targets, port, path: health }, gate, watching.signal)
    void hung?.then((found) => found && program.kill())
    const timers = [setInterval(() => void this.#warnIfExposed(), EXPOSURE_CHECK_MS)]
    let isKilled = false
    const kill = (): void => {
      isKilled = true
      say(`the program has not stopped within ${durationText(stopMs)}, and is killed`)
      program.kill()
    }
    const forgets = [
      onAbort(stop, () => {
        program.stop()
        const waiting = `waiting up to ${durationText(stopMs)} for the program to stop`
        timers.push(setTimeout(kill, stopMs), setTimeout(say, QUIET_STOP_MS, waiting))
      }),
      onAbort(term.ended, () => program.kill()),
    ]
    const code = await program.ended.finally(() => {
      this.program = null
      watching.abort()
      for (const timer of timers) clearTimeout(timer)
      for (const forget of forgets) forget()
    })
    if (stop.aborted) {
      const hasFailed = code !== null && !STOPPED_CODES.includes(code)
      if (hasFailed) say(`the program has ended with exit code ${code} while it stopped`)
      return { is: isKilled || hasFailed ? 'cut short' : 'finished' }
    }
    if (code === 0) return { is: 'finished' }
    const how = code === null ? 'was killed' : `has ended with exit code ${code}`
    // The check has ended already if it has caused the kill.
    return { is: 'failed', how, wellMs: ageMs(), ...(await Promise.race([hung, null])) }
  }

  async #warnIfExposed(): Promise<void> {
    for (const { port, isPublic } of await listeners()) {
      if (!isPublic || this.#exposed.has(port) || !this.#parts.targets.includes(port)) continue
      this.#exposed.add(port)
      this.#parts.say(
        `warning: the program listens on port ${port} of a public address. Answers from there do not wait until their writes are stored, so let it listen on 127.0.0.1`,
      )
    }
  }
}
