/** A program for Node, Deno or Bun that is deployed as a function. */
import type { Runtime } from '../../../functions/workerd/server-program.ts'

export interface Server {
  readonly runtime: Runtime
  /** The folder in which it would be started. */
  readonly cwd: string
  /** Whether all files of the project are its own. A single file may lie anywhere. */
  readonly ownsFolder: boolean
  /** Whether its default export has a `fetch`, which the built-in engine can run. */
  readonly isAlsoModule: boolean
}
