/** A machine of the file store in examples/files, for tests and the benchmark. */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { eventually, ROOT, Running, type RuntimeName, runtimeCommand } from '../harness.ts'

export interface StoreOptions {
  /** Machines with the same folder find each other. */
  readonly place: string
  readonly name: string
  readonly expect: number
  readonly runtime?: RuntimeName
  readonly flags?: readonly string[]
}

export function filesCommand(runtime: RuntimeName, ...args: string[]): string[] {
  return [...runtimeCommand(runtime).slice(0, -1), join(ROOT, 'examples/files/files.js'), ...args]
}

export class StoreMachine {
  readonly running: Running
  readonly chunkFolder: string

  constructor({ place, name, expect, runtime = 'node', flags = [] }: StoreOptions) {
    const data = join(place, name)
    this.chunkFolder = join(data, 'chunks')
    this.running = new Running({
      command: filesCommand(runtime, 'join', 'files', '--data', data, '--port', '0', ...flags),
      env: {
        RAFT_P2P_DATA_ROOT: place,
        RAFT_P2P_EXPECT: `${expect}`,
        RAFT_P2P_LISTEN: '127.0.0.1:0',
        RAFT_P2P_NAME: name,
      },
    })
  }

  /** The names of the files on its disk. */
  get chunks(): string[] {
    return readdirSync(this.chunkFolder)
  }

  url(): Promise<string> {
    return eventually(
      () => `a store that is ready\n${this.running.tail()}`,
      () => /ready: (\S+)/.exec(this.running.stdout)?.[1],
      60_000,
    )
  }
}
