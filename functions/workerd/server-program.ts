/**
 * What the build of a Node, Deno or Bun server (functions/build/servers/) and its adapter inside
 * workerd (inside/server/) agree on.
 */

export type Runtime = 'Node' | 'Deno' | 'Bun'

/** The Durable Object class in which the program runs. It stores nothing. */
export const SERVER_CLASS = 'RaftP2pServer'
/** A request to the object for this URL starts the program, and calls none of its handlers. */
export const START_URL = 'http://start.invalid/'
export const LISTEN_MS_MAX = 30_000
/** A check of the start also waits for the hand-over from the old version, which may take 15 s. */
export const START_CHECK_MS_MAX = LISTEN_MS_MAX + 20_000
/** workerd shows the modules whose names begin with this folder as files below PROJECT_PATH. */
export const PROJECT_MODULES = 'app'
export const PROJECT_PATH = `/bundle/${PROJECT_MODULES}`

export interface ProgramFacts {
  readonly runtime: Runtime
  readonly mode: string
  /** Both paths are below PROJECT_PATH. */
  readonly main: string
  readonly cwd: string
  /** The time of the newest file. */
  readonly modifiedMs: number
  /** The content types of the files, by extension. */
  readonly types: Readonly<Record<string, string>>
  /** The error for each member of `Deno` or `Bun` that the program names and the adapter lacks. */
  readonly missing: Readonly<Record<string, string>>
  /** The names that CommonJS code may assign without declaring them. */
  readonly assigned: readonly string[]
}

export const PROVIDED = {
  Deno: [
    ...(['serve', 'upgradeWebSocket', 'env', 'args', 'build', 'version', 'mainModule'] as const),
    ...(['pid', 'noColor', 'exit', 'inspect', 'permissions', 'errors', 'unrefTimer'] as const),
    ...(['addSignalListener', 'removeSignalListener', 'cwd', 'open', 'SeekMode'] as const),
    ...(['readFile', 'readFileSync', 'readTextFile', 'readTextFileSync', 'readDir'] as const),
    ...(['readDirSync', 'stat', 'statSync', 'lstat', 'lstatSync', 'realPath'] as const),
  ],
  Bun: ['serve', 'env', 'file', 'argv', 'main', 'version', 'sleep', 'inspect', 'gc'],
} as const

export type Provided<R extends keyof typeof PROVIDED> = Record<
  (typeof PROVIDED)[R][number],
  unknown
>
