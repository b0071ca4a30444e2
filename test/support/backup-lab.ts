/** A node in this process with a folder for its backups, and the command line to go with it. */
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { failureOf, type Io } from '../../cli/command.ts'
import { parseCommandLine } from '../../cli/program.ts'
import { TABLE } from '../../cli/table.ts'
import { randomTopic } from '../../protocol/secure/topic.ts'
import type { LocalNode } from '../../server/local-node.ts'
import { createNode } from '../../server/node.ts'
import { temporaryDirectory } from './storage/storage.ts'

export const LAB_TOPIC = randomTopic()

export interface Ended {
  readonly code: number
  /** All that was printed, with the message and the hint of a failure. */
  readonly output: string
}

/** `line` has the words after `raft-p2p`, none with a space in it. */
export async function command(line: string, env: object = {}): Promise<Ended> {
  let output = ''
  const write = (text: string, done?: () => void): boolean => {
    output += text
    done?.()
    return true
  }
  const io = { stdin: {}, stdout: { write }, stderr: { write }, env } as unknown as Io
  try {
    const { spec, invocation } = await parseCommandLine(line.split(' '), io)
    const code = await (await spec.load(TABLE))(invocation)
    return { code, output }
  } catch (error) {
    const { exitCode, message, hint } = failureOf(error)
    return { code: exitCode, output: `${output}${message}\n${hint ?? ''}` }
  }
}

export async function outputOf(line: string, code = 0): Promise<string> {
  const ended = await command(line)
  assert.is(ended.code, code, `${line}: ${ended.output}`)
  return ended.output
}

export async function nodeIn(data: string, more: object = {}): Promise<LocalNode> {
  const options = { topic: LAB_TOPIC, expect: 1, listen: '127.0.0.1:0', data }
  const node = await createNode(
    { ...options, dht: 'off', lan: false, local: false, ...more },
    { log: false },
  )
  await node.ready()
  return node
}

/** Returns the paths of all files below a folder, relative to it. */
export function filesIn(folder: string): string[] {
  const all = readdirSync(folder, { recursive: true }) as string[]
  return all.filter((path) => statSync(join(folder, path)).isFile()).sort()
}

export function flipBit(path: string, at?: number): void {
  const bytes = readFileSync(path)
  const place = at ?? bytes.length >> 1
  if (bytes.length > 0) bytes.writeUInt8(bytes.readUInt8(place) ^ 1, place)
  writeFileSync(path, bytes)
}

export class BackupLab {
  readonly data = temporaryDirectory()
  readonly folder = join(temporaryDirectory(), 'backups')
  key = '--no-encryption'
  node!: LocalNode

  static async start(more: object = {}): Promise<BackupLab> {
    const lab = new BackupLab()
    lab.node = await nodeIn(lab.data, more)
    return lab
  }

  get target(): string {
    return `${this.folder} ${this.key}`
  }

  /** Runs a command against the node. The word `T` stands for the target with its key. */
  raft(line: string, code = 0): Promise<string> {
    return outputOf(`${line.replace(/ T( |$)/, ` ${this.target}$1`)} --data ${this.data}`, code)
  }

  async put(path: string, content: Uint8Array | string): Promise<void> {
    const file = `${this.folder}.upload`
    writeFileSync(file, content)
    await this.raft(`files put ${file} ${path}`)
  }
}
