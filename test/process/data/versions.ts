/** Nodes, commands and client libraries of any version: a release, or this build. */
import * as assert from 'uvu/assert'
import * as presentLibrary from '../../../client/node.ts'
import { patience } from '../../support/patience.ts'
import {
  agreed,
  CLI,
  DEADLINE_MS,
  eventually,
  leaderOf,
  NODE,
  type NodeOptions,
  NodeProcess,
  Running,
} from '../../support/process/harness.ts'
import { importRelease, type Release, releaseCli } from '../../support/release.ts'

export type Version = Release | 'present'

const cliOf = (version: Version): string => (version === 'present' ? CLI : releaseCli(version))

export function nodeOf(version: Version, options: NodeOptions): NodeProcess {
  return new NodeProcess({ ...options, cli: cliOf(version) })
}

/** Runs one command to its end. `said`: all that it printed. */
export async function commandOf(
  version: Version,
  args: readonly string[],
  input = '',
  env: NodeJS.ProcessEnv = {},
) {
  const running = new Running({
    command: [...NODE, cliOf(version), ...args],
    env,
    stdin: true,
  })
  running.child.stdin?.on('error', () => {}).end(input)
  const { code } = await running.ended()
  return { code, stdout: running.stdout.trim(), said: running.stdout + running.stderr }
}

/** What a command prints that must succeed. */
export async function outputOf(
  version: Version,
  args: readonly string[],
  input = '',
  env: NodeJS.ProcessEnv = {},
): Promise<string> {
  const { code, stdout, said } = await commandOf(version, args, input, env)
  assert.is(code, 0, `${version}: ${args.join(' ')}: ${said}`)
  return stdout
}

export async function clientOf(
  version: Version,
  nodes: readonly NodeProcess[],
  options: presentLibrary.ConnectOptions = {},
): Promise<presentLibrary.Client> {
  const { connect } =
    version === 'present'
      ? presentLibrary
      : await importRelease<typeof presentLibrary>(version, 'client/node.js')
  const urls = await Promise.all(nodes.map(async (one) => (await one.url()).replace('http', 'ws')))
  return connect(urls, { timeoutMs: DEADLINE_MS * patience(), ...options })
}

export const dataOf = ({ options }: { options: NodeOptions }) => ['--data', options.data as string]

export async function lead(nodes: readonly NodeProcess[], wanted: NodeProcess): Promise<void> {
  const { memberId } = await wanted.status()
  await eventually(`member ${memberId} leads`, async () => {
    const leader = await leaderOf(nodes)
    if (leader === wanted) return true
    await commandOf('present', ['leader', 'transfer', String(memberId), ...dataOf(leader)])
    return false
  })
}

/**
 * Every node has the same state, no node has an alarm, and none has sent a frame that its peer
 * could not read.
 */
export async function checkInStep(nodes: readonly NodeProcess[]): Promise<void> {
  await eventually('one state hash on all nodes', async () => {
    const hashes = (await agreed(nodes)).map(({ stateHash }) => JSON.stringify(stateHash))
    return new Set(hashes).size === 1
  })
  for (const { running } of nodes) {
    const isFault = ({ event, reason }: Record<string, unknown>) =>
      event === 'state.diverged' || (event === 'link.refused' && reason === 'malformed')
    assert.equal(running.events.filter(isFault), [])
  }
}
