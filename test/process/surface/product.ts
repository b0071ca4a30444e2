/** The installed package, the cluster that runs from it, and the ways to ask them. */
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import {
  type Answer,
  eventually,
  http,
  INSTALLED,
  type NodeOptions,
  NodeProcess,
  Running,
  temporaryDirectory,
} from '../../support/process/harness.ts'

/** Tests by name, in the order in which they run. */
export type Part = Readonly<Record<string, () => Promise<void>>>

assert.ok(INSTALLED, 'the test file needs the directives `// long` and `// packed`')
export const folder = INSTALLED
export const dataRoot = temporaryDirectory()
const cli = join(folder, 'node_modules/.bin/raft-p2p')

/** `url` is that of a follower, as long as no test moves the leadership. */
export const cluster = { topic: '', url: '', nodes: [] as NodeProcess[] }

export async function makeTopic(): Promise<void> {
  cluster.topic = (await run('topic')).trim()
}

export function startNode(flags: string, options: NodeOptions = {}): NodeProcess {
  const env = { RAFT_P2P_DATA_ROOT: dataRoot }
  const args = [...flags.split(' '), '--dht', 'off', '--no-lan']
  return new NodeProcess({ cli, topic: cluster.topic, cwd: folder, env, args, ...options })
}

export async function dataOf(node: NodeProcess): Promise<string> {
  return String((await node.running.waitForEvent('node.listening')).data)
}

interface RunOptions {
  readonly input?: string
  readonly env?: NodeJS.ProcessEnv
  /** The exit code that it must have. */
  readonly code?: number
}

/** `line`: the words behind `raft-p2p`, none with a space in it. */
export function start(line: string, { input = '', env }: RunOptions = {}): Running {
  const running = new Running({
    command: [cli, ...line.split(' ')],
    cwd: folder,
    env: { RAFT_P2P_DATA_ROOT: dataRoot, ...env },
    stdin: true,
  })
  running.child.stdin?.on('error', () => {}).end(input)
  return running
}

/** Returns stdout. No command may print colours or a stack trace into a pipe. */
export async function run(line: string, options: RunOptions = {}): Promise<string> {
  const running = start(line, options)
  const { code } = await running.ended(60_000)
  assert.is(code, options.code ?? 0, `${line}\n${running.tail()}`)
  assert.not.match(running.tail(), '\u001b', line)
  assert.not.match(running.stderr, /^\s+at .*:\d+/m, line)
  return running.stdout
}

export async function runJson(line: string, options: RunOptions = {}) {
  return JSON.parse(await run(`${line} --json`, options))
}

/** For a change that the leader refuses until it has heard enough of a member. */
export async function runUntilAccepted(line: string): Promise<void> {
  let last = ''
  await eventually(
    () => `${line}\n${last}`,
    async () => {
      const running = start(line)
      const { code } = await running.ended()
      last = running.tail()
      return code === 0
    },
  )
}

/** `request`: method and path. The answer must have this status. */
export async function ask(
  request: string,
  status: number,
  init: RequestInit = {},
): Promise<Answer> {
  const [method = '', path = ''] = request.split(' ')
  const answer = await http(cluster.url, path, { method, ...init })
  assert.is(answer.status, status, `${request}: ${answer.status} ${answer.text}`)
  return answer
}

export async function askJson(request: string, init: RequestInit = {}) {
  return JSON.parse((await ask(request, 200, init)).text)
}

/** `error`: status and code. */
export async function refused(request: string, error: string, init: RequestInit = {}) {
  const [status, code] = error.split(' ')
  const { headers, text } = await ask(request, Number(status), init)
  assert.is(headers.get('content-type'), 'application/problem+json')
  const problem = JSON.parse(text)
  hasFields(problem, 'type title status code detail retriable maybeApplied')
  assert.is(problem.code, code)
  return problem
}

export async function bearer(role: string): Promise<{ authorization: string }> {
  return { authorization: `Bearer ${(await run(`token --role ${role}`)).trim()}` }
}

export function hasFields(value: object, names: string): void {
  const missing = names.split(/\s+/).filter((name) => !(name in value))
  assert.equal(missing, [], JSON.stringify(value))
}
