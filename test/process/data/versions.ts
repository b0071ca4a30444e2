/** Nodes, commands and client libraries of any version: a release, or this build. */
import * as assert from 'uvu/assert'
import * as presentLibrary from '../../../client/node.ts'
import { patience } from '../../support/patience.ts'
import {
  CLI,
  DEADLINE_MS,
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
export async function commandOf(version: Version, args: readonly string[]) {
  const running = new Running({ command: [process.execPath, cliOf(version), ...args] })
  const { code } = await running.ended()
  return { code, stdout: running.stdout.trim(), said: running.stdout + running.stderr }
}

/** What a command prints that must succeed. */
export async function outputOf(version: Version, args: readonly string[]): Promise<string> {
  const { code, stdout, said } = await commandOf(version, args)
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
