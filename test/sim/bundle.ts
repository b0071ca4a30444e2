/**
 * A program of the simulator as one plain JavaScript file in a temporary directory. A loader that
 * translates each module by itself keeps the names of functions by a call for each function that is
 * made, and a world makes many millions: as one file it lives half as long again in the same
 * processor time.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { build, type Plugin } from 'esbuild'

/**
 * One worker is one core: threads that help it to collect garbage would take that from the others.
 */
const HEAP = ['--single-threaded-gc', '--min-semi-space-size=64', '--max-semi-space-size=64']
/**
 * The first seconds are spent in the interpreter and in compilers: with baseline code and feedback
 * from the start, 300 seeds need 3 to 8 % less.
 */
const CODE = ['--always-sparkplug', '--no-lazy-feedback-allocation', '--enable-source-maps']
/** What the test runner tells V8 holds here too: in a test a worker lives only a few worlds. */
const OF_RUNNER = process.execArgv.filter((option) => option.startsWith('--interrupt-budget'))

export interface Bundle {
  /**
   * Starts the program and yields each line that it prints, as JSON. A caller that leaves its loop
   * ends the program.
   */
  run<Line>(args: readonly string[]): AsyncGenerator<Line>
  remove(): void
}

/** `changed`: texts that the bundle has in place of files, by absolute path. */
export async function bundleProgram(
  program: 'worker.ts' | 'planted/search.ts',
  changed: ReadonlyMap<string, string> = new Map(),
): Promise<Bundle> {
  const directory = mkdtempSync(join(tmpdir(), 'rp-sim-'))
  const outfile = join(directory, 'program.mjs')
  await build({
    entryPoints: [fileURLToPath(new URL(program, import.meta.url))],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    target: 'esnext',
    sourcemap: 'inline',
    sourcesContent: false,
    logLevel: 'warning',
    plugins: [replacing(changed)],
  })
  return {
    run: (args) => linesOf([...HEAP, ...CODE, ...OF_RUNNER, outfile, ...args]),
    remove: () => rmSync(directory, { recursive: true, force: true }),
  }
}

function replacing(changed: ReadonlyMap<string, string>): Plugin {
  return {
    name: 'changed files',
    setup: ({ onLoad }) => {
      onLoad({ filter: /\.ts$/ }, ({ path }) => {
        const contents = changed.get(path)
        return contents === undefined ? null : { contents, loader: 'ts' }
      })
    },
  }
}

async function* linesOf<Line>(args: readonly string[]): AsyncGenerator<Line> {
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  const exited = once(child, 'exit')
  try {
    for await (const line of createInterface(child.stdout)) yield JSON.parse(line) as Line
    const [code, signal] = await exited
    if (code !== 0) throw new Error(`the simulator ended with ${code ?? signal}`)
  } finally {
    child.kill()
    await exited
    child.stdout.destroy()
  }
}
