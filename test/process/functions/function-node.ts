/**
 * A cluster of one node that runs functions. It deploys through the store, which costs less than a
 * command.
 */
import { readFileSync } from 'node:fs'
import { connect } from '../../../client/node.ts'
import { type FunctionStatus, hostsOf } from '../../../functions/host/presence.ts'
import { NO_BINDINGS } from '../../../functions/store/record.ts'
import { addVersion, type Draft } from '../../../functions/store/versions.ts'
import { type Access, accessOf } from '../../../hosting/access.ts'
import {
  eventually,
  type LogEvent,
  type NodeOptions,
  NodeProcess,
  QUICK_ELECTIONS,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const PLAIN = {
  bundle: null,
  bindings: NO_BINDINGS,
  crons: [],
  port: null,
  hosts: [],
  watch: null,
  settings: {},
  secrets: {},
}

export class FunctionNode {
  readonly node: NodeProcess
  readonly data: string
  access!: Access
  /** Of the shared port. */
  url = ''

  constructor({ args = [], data = temporaryDirectory(), ...options }: NodeOptions = {}) {
    this.data = data
    const own = ['--expect', '1', '--functions', '127.0.0.1:0', ...QUICK_ELECTIONS]
    this.node = new NodeProcess({ ...options, data: this.data, args: [...own, ...args] })
  }

  /** Also after a restart. */
  async ready(): Promise<this> {
    const served = /served at (http:\S+)\/fn\//
    const hasAddress = ({ text }: LogEvent) => served.test(`${text}`)
    const { text } = await this.node.running.waitForEvent('functions', hasAddress)
    this.url = served.exec(`${text}`)?.[1] as string
    const token = (await raft(['token', '--role', 'admin', '--data', this.data])).stdout.trim()
    this.access = await accessOf(await connect(await this.node.url(), { token }))
    return this
  }

  async stop(): Promise<void> {
    await this.access.client.close()
    await this.node.stop()
  }

  /** Resolves when the host serves the version, or has failed to start it. */
  async deploy(name: string, code: string, more: Partial<Draft> = {}): Promise<FunctionStatus> {
    const { version } = await addVersion(this.access, name, () => ({ ...PLAIN, code, ...more }))
    return this.statusOf(name, (one) => [one.version, one.failed?.version].includes(version))
  }

  statusOf(name: string, isWanted: (status: FunctionStatus) => boolean): Promise<FunctionStatus> {
    const what = (): string => `the status of ${name}\n${this.node.running.tail()}`
    return eventually(what, async () => {
      const status = (await hostsOf(this.access))[0]?.functions?.[name]
      return status !== undefined && isWanted(status) && status
    })
  }

  /** These two need Linux. */
  get hostPid(): number {
    return childrenOf(this.node.pid)[0] as number
  }

  get functionPids(): number[] {
    return childrenOf(this.hostPid)
  }
}

export function childrenOf(pid: number): number[] {
  const text = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8')
  return text.split(' ').filter(Boolean).map(Number)
}
