/** The options and results of `Apps`. Types only. */
import type { Loss } from '../../protocol/status.ts'

export interface AppOptions {
  /** Ends the call before it stores a version, or ends its wait for the hosts. */
  readonly signal?: AbortSignal | undefined
}

export interface AppChangeOptions extends AppOptions {
  /** Runs the checks and returns the `losses`, and changes nothing. */
  readonly dryRun?: boolean | undefined
}

/**
 * The flags of `deploy`. An omitted setting comes from the wrangler file, or else stays as it is.
 * Null or an empty list clears one.
 */
export interface DeployOptions extends AppChangeOptions {
  /** A single module needs it. A project has its own. */
  readonly name?: string | undefined
  /** The environment of the wrangler file. */
  readonly env?: string | undefined
  readonly engine?: 'workerd' | 'built-in' | undefined
  readonly port?: number | null | undefined
  readonly hosts?: readonly string[] | undefined
  readonly crons?: readonly string[] | undefined
  /** The prefix of the keys whose changes the app gets. */
  readonly watch?: string | null | undefined
  readonly keepRunning?: boolean | undefined
  /** The app whose databases and buckets this one uses. */
  readonly shareWith?: string | null | undefined
}

export interface AppInfo {
  readonly name: string
  /** It is 0 if no code is deployed, or if no administrator has signed it. */
  readonly version: number
  readonly port: number | null
  readonly hosts: readonly string[]
  readonly crons: readonly string[]
  readonly settings: Readonly<Record<string, string>>
  /** Only their names. */
  readonly secrets: readonly string[]
  readonly isStopped: boolean
}

/** The app after a change. After a dry run or a removal, it is the app as it was. */
export interface AppChange extends AppInfo {
  /** The addresses at which the hosts serve the new version. */
  readonly urls: readonly string[]
  /** One for each host that does not serve it. The version is stored all the same. */
  readonly problems: readonly string[]
  readonly warnings: readonly string[]
  readonly losses: readonly Loss[]
}
