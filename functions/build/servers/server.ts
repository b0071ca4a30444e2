/** A program for Node, Deno or Bun that is deployed as a function. */
import type { Runtime } from '../../workerd/server-program.ts'

/** How a script starts the program. The words still have their quotes. */
export interface Launch {
  /** The name of the script, or `Procfile` for its line `web`. */
  readonly script?: string
  /** The words before the main module, which include the variables. */
  readonly before: readonly string[]
  readonly args: readonly string[]
  /** The other commands of the script. */
  readonly others: readonly string[]
}

export interface Server {
  readonly runtime: Runtime
  /** The folder in which it would be started. */
  readonly cwd: string
  /**
   * Whether all files in the project's folder belong to this server. A single module may lie in any
   * folder.
   */
  readonly ownsFolder: boolean
  /** Whether its default export has a `fetch`, which the built-in engine can run. */
  readonly isAlsoModule: boolean
  readonly launch?: Launch | undefined
  /** The output of the project's build, if that runs in place of the main module. */
  readonly built?: string | undefined
}
