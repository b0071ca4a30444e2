/** A running `raft-p2p demo`: its output, and the processes and files that it makes. */
import { randomUUID } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { stripVTControlCharacters } from 'node:util'
import {
  cleanUp,
  eventually,
  Running,
  runtimeCommand,
  temporaryDirectory,
} from '../../support/process/harness.ts'

export const DEMO_COMMAND = [...runtimeCommand('node'), 'demo']

const demos: DemoProcess[] = []

export class DemoProcess {
  readonly running: Running
  /** The demo has this directory as its TMPDIR. */
  readonly directory = temporaryDirectory()
  readonly #mark = randomUUID()
  #seen = 0

  constructor(command: readonly string[] = DEMO_COMMAND, env: NodeJS.ProcessEnv = {}) {
    const own = { RAFT_TEST_MARK: this.#mark, TMPDIR: this.directory }
    this.running = new Running({ command, env: { ...env, ...own }, stdin: true })
    this.running.child.stdin?.on('error', () => {})
    demos.push(this)
  }

  /** Returns the pids of the demo and of all its descendants, orphans included. */
  processes(): number[] {
    const isMarked = (pid: number): boolean => {
      try {
        return readFileSync(`/proc/${pid}/environ`, 'utf8').includes(this.#mark)
      } catch {
        return false
      }
    }
    return readdirSync('/proc').map(Number).filter(Number.isInteger).filter(isMarked)
  }

  /** Waits for `pattern` in the output after the previous match, and returns the matched text. */
  shows(pattern: RegExp): Promise<string> {
    const { running } = this
    return eventually(
      () => `the output ${pattern}\n${running.tail()}`,
      () => {
        const text = stripVTControlCharacters(running.stdout).replaceAll('\r', '')
        const match = pattern.exec(text.slice(this.#seen))
        if (match !== null) this.#seen += match.index + match[0].length
        else if (running.exit !== null) throw new Error(`the demo ended early\n${running.tail()}`)
        return match?.[0]
      },
    )
  }

  /** Returns the pids and the names of the files that still exist. */
  leftovers(): (number | string)[] {
    return [...this.processes(), ...readdirSync(this.directory)]
  }

  async leavesNothing(): Promise<void> {
    await eventually(
      () => `no process and no file, but found ${this.leftovers().join(' ')}`,
      () => this.leftovers().length === 0,
    )
  }
}

/** Also ends the nodes that a failed test has left. */
export async function cleanUpDemos(): Promise<void> {
  for (const pid of demos.splice(0).flatMap((demo) => demo.processes()))
    process.kill(pid, 'SIGKILL')
  await cleanUp()
}
