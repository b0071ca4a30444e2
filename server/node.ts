/**
 * The package `raft-p2p`: a node inside a program, with the key-value store or a state machine of
 * the program's own. The options are checked here; local-node.ts builds the node.
 */

import { UsageError } from '../base/command-error.ts'
import { loadNativeCode } from '../base/native-code.ts'
import { dataRoot, isProgramFolder } from '../directory/directory.ts'
import { logReading, settleTopic, topicInText } from '../directory/settle-topic.ts'
import { machineOf } from '../node/machines/define-machine.ts'
import type { StateMachine } from '../node/state/machine.ts'
import {
  gatherProgramOptions,
  type NodeOptions,
  type ProgramOptions,
  resolveOptions,
} from '../options/config.ts'
import { withLocalPaths } from '../options/given-options.ts'
import { createLog, type Log, type LogFunction, logInto } from '../options/log.ts'
import { parseTopic } from '../options/topic.ts'
import type { LocalNode } from './local-node.ts'

export type { Endpoint } from '../discovery/addresses.ts'
export { hideArguments } from '../node/local/process-title.ts'
export { StartError, type StartErrorCode } from '../node/local/start-error.ts'
export { defineMachine } from '../node/machines/define-machine.ts'
export type { LeaderInfo, MemberStatus, NodeStatus } from '../node/service.ts'
export type { MachineDefinition } from '../node/state/defined/defined-machine.ts'
export type { Restorer, StateMachine } from '../node/state/machine.ts'
export type { ProgramOptions } from '../options/config.ts'
export type { LogFields, LogFunction } from '../options/log.ts'
export type { LocalNode, NodeEvents } from './local-node.ts'
export { UsageError }

export interface NodeHooks {
  /**
   * Receives each event at `logLevel` or above. `false` turns logging off. By default, lines are
   * written to stderr.
   */
  readonly log?: LogFunction | false | undefined
  /**
   * The state machine, by default the key-value store. Every member must run the same one. Clients
   * reach a custom machine through `command` and `query` of the client library; there are no
   * endpoints for keys then. `defineMachine` makes one from plain functions.
   */
  readonly machine?: StateMachine | (() => StateMachine) | undefined
  /**
   * Folders in `node.directory` for files of the program that belong to the node's cluster. The
   * node creates them, `rejoin` and `leave` archive them with its data, and a blank node starts
   * with empty ones. A name has lower-case letters, digits and hyphens.
   */
  readonly folders?: readonly string[] | undefined
}

/**
 * Starts a node. Resolves when it listens; `node.ready()` waits for the cluster. An option that is
 * not given has the value of the environment (RAFT_P2P_...), or the default of `raft-p2p join`.
 * Errors have a `code`: `usage` for a wrong option or topic, and otherwise a start error, such as
 * those of StartError.
 */
export async function createNode(
  { topic, ...options }: ProgramOptions & { readonly topic: string },
  { log, machine, folders = [], ...others }: NodeHooks = {},
): Promise<LocalNode> {
  if (typeof topic !== 'string')
    throw new UsageError(
      `the "topic" of createNode must be a string, but has the type ${typeof topic}`,
    )
  const [other] = Object.keys(others)
  if (other !== undefined) {
    throw new UsageError(
      `the second argument of createNode takes "log", "machine" and "folders", not "${other}"`,
    )
  }
  if ('log' in options || 'machine' in options) {
    throw new UsageError(
      '"log" and "machine" belong in the second argument: createNode(options, { log, machine })',
    )
  }
  if (!Array.isArray(folders) || !folders.every(isProgramFolder)) {
    throw new UsageError(
      `"folders" takes a list of names such as "uploads" that the node does not use itself, not ${JSON.stringify(folders)}`,
    )
  }
  const given = withLocalPaths(gatherProgramOptions(options, process.env))
  const location = { data: given.get('data')?.text ?? null, dataRoot: dataRoot() }
  const settled = await settleTopic(topicInText(topic), location)
  const { isPhrase } = parseTopic(settled.topic)
  const resolved = resolveOptions(given, { topic: settled.topic, isPhrase, isTty: false })
  const own = (machine ?? null) === null ? null : machineOf(machine)
  if (typeof own === 'string') {
    throw new UsageError(`"machine" has no ${own}(): make one with defineMachine`)
  }
  const nodeLog = logOf(log, resolved)
  logReading(nodeLog, settled)
  // start-node.ts needs native addons. Load them before importing it, because a static import would
  // fail without saying why if one cannot load.
  await loadNativeCode()
  const { startNode } = await import('./start-node.ts')
  return startNode(resolved, { log: nodeLog, machine: own, folders })
}

function logOf(tell: NodeHooks['log'], { logFormat, logLevel }: NodeOptions): Log {
  if (tell === false) return logInto(() => {}, logLevel)
  if (typeof tell === 'function') return logInto(tell, logLevel)
  if (tell !== undefined)
    throw new UsageError(`"log" takes a function or false, but has the type ${typeof tell}`)
  const write = (line: string): void => void process.stderr.write(line)
  return createLog({ format: logFormat, level: logLevel, write })
}
