/** Packs the product and installs it without scripts, as a user would. */
import { copyFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import * as assert from 'uvu/assert'
import { CLI, Running } from './harness.ts'

const INSTALL_MS_MAX = 240_000
/** What npm may need to trust its registry. The runner hides it from all other programs. */
export const REGISTRY_TRUST = {
  NODE_EXTRA_CA_CERTS: process.env.TEST_REGISTRY_CA_CERTS ?? process.env.NODE_EXTRA_CA_CERTS,
}
/** The folder of the package under test. */
export const PACKAGE = join(CLI, '../../..')
export const NPM_QUIETLY = ['--prefer-offline', '--no-audit', '--no-fund']

/** Runs a program in `cwd` to its end, demands exit code 0, and returns what it printed. */
export async function succeed(
  cwd: string,
  command: readonly string[],
  env: NodeJS.ProcessEnv = {},
): Promise<string> {
  const running = new Running({ command, cwd, env: { RAFT_P2P_DHT: 'off', ...env } })
  const { code } = await running.ended(INSTALL_MS_MAX)
  assert.is(code, 0, `${command.join(' ')}\n${running.tail()}`)
  return running.stdout.trim()
}

export function npm(folder: string, ...args: readonly string[]): Promise<string> {
  return succeed(folder, ['npm', ...args, '--ignore-scripts'], REGISTRY_TRUST)
}

/**
 * Returns the path of the packed file. It does not build: dist/ is built, and other tests use it.
 * Packing takes many seconds, so the runner's file is copied if the run has one.
 */
export async function pack(folder: string): Promise<string> {
  const shared = process.env.TEST_PACKED
  if (shared === undefined) return join(folder, await npm(folder, 'pack', PACKAGE))
  const file = join(folder, basename(shared))
  copyFileSync(shared, file)
  return file
}

/** Into an empty folder, with `others` beside it. Returns the path of the packed file. */
export async function install(folder: string, others: readonly string[] = []): Promise<string> {
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }')
  const file = await pack(folder)
  await npm(folder, 'install', file, ...others, ...NPM_QUIETLY)
  return file
}

/** Where it does not, this prints the reason to skip. */
export async function registryAnswers(folder: string): Promise<boolean> {
  try {
    await npm(folder, 'view', 'ws', 'version', '--fetch-retries=0', '--fetch-timeout=20000')
    return true
  } catch {
    console.log('SKIP the registry does not answer here')
    return false
  }
}
