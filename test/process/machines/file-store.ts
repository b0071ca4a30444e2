/** A machine of the file store in examples/files, for tests and the benchmark. */
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { type IncomingHttpHeaders, type IncomingMessage, request } from 'node:http'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { type Client, connect } from '../../../client/node.ts'
import {
  CLI,
  eventually,
  Running,
  type RuntimeName,
  runtimeCommand,
} from '../../support/process/harness.ts'

export interface StoreOptions {
  /** Machines with the same folder find each other. */
  readonly place: string
  readonly name: string
  readonly expect: number
  readonly runtime?: RuntimeName
  readonly flags?: readonly string[]
  readonly env?: NodeJS.ProcessEnv
  /** The files.js of another version. */
  readonly program?: string
}

export interface StoreAnswer {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
}

export const STORE_TOPIC = 'pepperoni'
export const STORE_FOLDER = join(CLI, '../../../examples/files')

/** File permissions bind root only without these capabilities. */
const OBEYS_PERMISSIONS =
  process.getuid?.() === 0 ? ['setpriv', '--bounding-set=-dac_override,-dac_read_search'] : []

export function filesCommand(runtime: RuntimeName, ...args: string[]): string[] {
  return commandOf(runtime, join(STORE_FOLDER, 'files.js'), args)
}

function commandOf(runtime: RuntimeName, program: string, args: readonly string[]): string[] {
  return [...OBEYS_PERMISSIONS, ...runtimeCommand(runtime).slice(0, -1), program, ...args]
}

export class StoreMachine {
  readonly options: StoreOptions
  readonly running: Running
  readonly data: string
  readonly chunkFolder: string

  constructor(options: StoreOptions) {
    const { place, name, expect, runtime = 'node', flags = [] } = options
    const { program = join(STORE_FOLDER, 'files.js') } = options
    this.options = options
    this.data = join(place, name)
    this.chunkFolder = join(this.data, 'chunks')
    const args = ['join', STORE_TOPIC, '--data', this.data, '--port', '0', ...flags]
    this.running = new Running({
      command: commandOf(runtime, program, args),
      env: {
        RAFT_P2P_DATA_ROOT: place,
        RAFT_P2P_EXPECT: `${expect}`,
        RAFT_P2P_LISTEN: '127.0.0.1:0',
        RAFT_P2P_NAME: name,
        ...options.env,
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

  /** A client of its node. */
  client(): Promise<Client> {
    const { url, adminToken } = JSON.parse(readFileSync(join(this.data, 'endpoint.json'), 'utf8'))
    return connect(url, { token: adminToken, followLeader: false, timeoutMs: 120_000 })
  }

  /**
   * Resolves with the head of the answer, and leaves its body unread. The path is sent as it is.
   */
  async open(
    method: string,
    path: string,
    headers = {},
    body?: string | Buffer,
  ): Promise<IncomingMessage> {
    const sent = request(await this.url(), { method, path, headers, agent: false }).end(body)
    const [response] = (await once(
      sent.on('error', () => {}),
      'response',
    )) as [IncomingMessage]
    return response.on('error', () => {})
  }

  async ask(...question: Parameters<StoreMachine['open']>): Promise<StoreAnswer> {
    const response = await this.open(...question)
    const { statusCode: status = 0, headers } = response
    return { status, headers, body: await buffer(response) }
  }

  /** Repeats until it is acknowledged. */
  put(name: string, body: string | Buffer): Promise<StoreAnswer> {
    return this.#until(201, 'PUT', `/${encodeURIComponent(name)}`, {}, body)
  }

  /** Repeats until the file comes. */
  async get(name: string): Promise<Buffer> {
    return (await this.#until(200, 'GET', `/${encodeURIComponent(name)}`)).body
  }

  /** Repeats until the file is gone. */
  async remove(name: string): Promise<void> {
    await this.#until(404, 'DELETE', `/${encodeURIComponent(name)}`)
  }

  #until(status: number, ...question: Parameters<StoreMachine['open']>): Promise<StoreAnswer> {
    let last = ''
    const ask = async (): Promise<StoreAnswer | false> => {
      const answer = await this.ask(...question).catch(() => null)
      if (answer?.status === status) return answer
      last = `${answer?.status} ${answer?.body}`
      return false
    }
    return eventually(() => `${question.slice(0, 2)}: ${last}\n${this.running.tail()}`, ask, 90_000)
  }
}

export function hashOf(bytes: Uint8Array | string): string {
  return createHash('sha256').update(bytes).digest('hex')
}
