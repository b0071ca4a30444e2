/**
 * Returns the executable and arguments that run another raft-p2p command with the same runtime as
 * this process.
 */
import { fileURLToPath } from 'node:url'

export function ownCommand(...args: readonly string[]): [file: string, args: string[]] {
  const relativePath = import.meta.url.endsWith('.ts') ? './cli.ts' : '../node/cli.js'
  const cli = fileURLToPath(new URL(relativePath, import.meta.url))
  // Deno needs its own flags. Other runtimes get this process's flags, which include the loader of
  // a run from the sources.
  const runtime = 'Deno' in globalThis ? ['run', '-A'] : process.execArgv
  return [process.execPath, [...runtime, cli, ...args]]
}
