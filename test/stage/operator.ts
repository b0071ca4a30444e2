/**
 * An operator who pastes printed commands into a shell. The environment names no node, so a command
 * finds only what its own words select. With `TEST_RELEASE=0.7.0` that release runs.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import type { Diagnosis } from '../../diagnosis/diagnosis.ts'
import type { NodeStatus } from '../../protocol/status.ts'
import { BUILD } from '../support/process/disk-cluster.ts'
import {
  CLI,
  DEADLINE_MS,
  eventually,
  Running,
  temporaryDirectory,
} from '../support/process/harness.ts'

export type Seen = NodeStatus & Diagnosis

export class Operator {
  /** The working directory of all commands. */
  readonly home = temporaryDirectory()
  readonly #env = {
    RAFT_P2P_DATA_ROOT: temporaryDirectory(),
    RAFT_P2P_NO_LAN: '1',
    RAFT_P2P_LISTEN: '127.0.0.1:0',
  }

  #start(line: string): Running {
    const command = [
      'sh',
      '-c',
      line.replace(/(^| )raft-p2p /g, `$1${process.execPath} ${BUILD.cli ?? CLI} `),
    ]
    return new Running({ command, cwd: this.home, env: this.#env })
  }

  /** Starts a node, and resolves when it listens. */
  async join(line: string): Promise<Running> {
    const node = this.#start(`exec ${line}`)
    await node.waitForEvent('node.listening')
    return node
  }

  /** Returns all that the command has printed. With the code null, any exit code will do. */
  async run(line: string, code: number | null = 0): Promise<string> {
    const running = this.#start(line)
    const exit = await running.ended(2 * DEADLINE_MS)
    assert.is(exit.code, code ?? exit.code, `${line}: ${running.tail()}`)
    return running.stdout + running.stderr
  }

  /** Waits until the status of the node in `data` is as wanted. */
  until(data: string, holds: (status: Seen) => unknown): Promise<Seen> {
    let last = ''
    const look = async (): Promise<Seen | false> => {
      last = await this.run(`raft-p2p status --json --data '${data}'`, null)
      const seen = last.includes('"uptimeMs"') && JSON.parse(last)
      return seen && holds(seen) ? seen : sleep(1000, false)
    }
    return eventually(() => `${holds}: ${last.slice(-2500)}`, look, 4 * DEADLINE_MS)
  }

  /** The disk of a busy machine is slow without any staging, so that finding does not count. */
  healthy(data: string, voters: number): Promise<Seen> {
    return this.until(
      data,
      ({ findings, members, quorum, leaderId }) =>
        leaderId !== null &&
        members.length === voters &&
        quorum.alive === voters &&
        findings.every(({ kind }) => ['disk-slow', 'single-voter'].includes(kind)),
    )
  }
}

/** Returns the rest of the line of `output` that has these words, from them on. */
export function printed(output: string, words: string): string {
  assert.match(output, words)
  return output.slice(output.indexOf(words)).split('\n')[0] as string
}
