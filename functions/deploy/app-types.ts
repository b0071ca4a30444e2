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

export interface RollbackOptions extends AppChangeOptions {
  /**
   * The number of the earlier version whose code is deployed again. With this option, repeating the
   * call changes nothing.
   */
  readonly to?: number | undefined
}

/**
 * The flags of `deploy`. An omitted setting comes from the wrangler file, or else stays as it is.
 * Null or an empty list clears one.
 */
export interface DeployOptions extends AppChangeOptions {
  /**
   * The app's name. It is required if the path is a single module, while a project has a name of
   * its own.
   */
  readonly name?: string | undefined
  /** The environment of the wrangler file. */
  readonly env?: string | undefined
  /** By default that of the deployed version, or the one that the project needs. */
  readonly engine?: 'workerd' | 'built-in' | undefined
  /**
   * Whether a folder that could be either is deployed as a site or as a server. By default the app
   * keeps the kind of its deployed version.
   */
  readonly kind?: 'site' | 'server' | undefined
  /** A port of its own on each host. */
  readonly port?: number | null | undefined
  /** The host names that lead to it. */
  readonly hosts?: readonly string[] | undefined
  /**
   * With true, anyone who reaches a member can call the app. With false it becomes private, and
   * loses its port and host names. A new app is private unless it has one of those.
   */
  readonly public?: boolean | undefined
  /** The schedules of its `scheduled` handler. */
  readonly crons?: readonly string[] | undefined
  /** The prefix of the keys whose changes the app gets. */
  readonly watch?: string | null | undefined
  /** Whether it also runs without requests. By default only a server does. */
  readonly keepRunning?: boolean | undefined
  /** The app whose databases and buckets this one uses. */
  readonly shareWith?: string | null | undefined
}

export interface AppInfo {
  /** The name of the app. */
  readonly name: string
  /**
   * It is 0 if no code is deployed, or if the stored version lacks a valid signature by the admin
   * token, so that no host runs it.
   */
  readonly version: number
  /** Its own port, if it has one. */
  readonly port: number | null
  /** The host names that lead to it. */
  readonly hosts: readonly string[]
  /** Whether it answers only a member's loopback, users of `proxy`, and its domains. */
  readonly isPrivate: boolean
  /** Its schedules. */
  readonly crons: readonly string[]
  /** The variables of `env` that are no secrets. */
  readonly settings: Readonly<Record<string, string>>
  /** The names of its secrets, without their values. */
  readonly secrets: readonly string[]
  /** Whether it waits for `start`, or for the end of an undo. */
  readonly isStopped: boolean
}

/** The app after a change. After a dry run or a removal, it is the app as it was. */
export interface AppChange extends AppInfo {
  /** The addresses at which the hosts serve the new version. */
  readonly urls: readonly string[]
  /**
   * A message for each host that does not serve the new version. The version is stored all the
   * same.
   */
  readonly problems: readonly string[]
  /** What the command would print as warnings and notes. */
  readonly warnings: readonly string[]
  /** What a deploy or a removal destroys. */
  readonly losses: readonly Loss[]
}
