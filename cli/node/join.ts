/**
 * `raft-p2p join <topic>`: runs a node until it is told to stop. The log goes to stderr. This file
 * handles the options, the signals and the end of the process; server/local-node.ts assembles the
 * node itself.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { loadNativeCode } from '../../base/native-code.ts'
import { advice, locally, plainFields } from '../../base/pure/advice.ts'
import { findCluster, flagsToReach } from '../../client/locate/find-cluster.ts'
import { clusterOfSettings, givenOptions, topicOfFlags } from '../../client/locate/named-cluster.ts'
import { topicFrom } from '../../client/locate/named-topic.ts'
import { dataRoot } from '../../directory/directory.ts'
import type { StoredLaunch } from '../../directory/launch-file.ts'
import { logReading, type SettledTopic, settleTopic } from '../../directory/settle-topic.ts'
import { isLoopback } from '../../discovery/addresses.ts'
import {
  configFileOf,
  type GivenOptions,
  LIMITS,
  type NodeOptions,
  resolveOptions,
  UsageError,
} from '../../options/config.ts'
import { pastable } from '../../options/data-flag.ts'
import { secretPathsOf } from '../../options/given-options.ts'
import { createLog, type Log } from '../../options/log.ts'
import { type ParsedTopic, parseTopic, randomTopic } from '../../options/topic.ts'
import { FORMER_WARNING } from '../../protocol/secure/written-topic.ts'
import type { LocalNode } from '../../server/local-node.ts'
import {
  CommandError,
  EXIT,
  failureOf,
  type Invocation,
  printJson,
  type Run,
  switchFlag,
  warn,
} from '../command.ts'
import { ensureTopicFile } from '../connect/default-topic.ts'
import { openClient } from '../connect/with-client.ts'
import { onLifelineEnd, removeDemoData } from '../demo/lifeline.ts'
import { onEndingSignal } from '../signals.ts'
import { surviveExhaustion } from './exhaustion.ts'
import { JoinProgress } from './join-progress.ts'
import { flagsForStart, rememberedWords } from './kept-flags.ts'
import { ownLaunch } from './launch.ts'
import { ownMachine } from './own-machine.ts'
import { eraseCopiesWhenLeft } from './remains.ts'
import { serveBeside, serveFlags } from './serve-beside.ts'
import { idleIfLeft, idleIfRemoved, markWhenLeft } from './stay-left.ts'
import { tuneV8 } from './v8-flags.ts'

const PLATFORMS: readonly string[] = ['linux', 'darwin']
const SHELL_CALL_MS = 10_000
const DISK_RETRY_MS = 1000

export const join: Run = async (invocation) => {
  const given = givenOf(invocation)
  const settled = await givenTopic(invocation, given).catch(async (error) => {
    if (!given.has('stay-left')) throw error
    // A node that has left has emptied the topic file of its service, and needs no topic to idle.
    const { stayLeft, data, logFormat, logLevel } = optionsOf(invocation, given, randomTopic())
    const write = (line: string) => void invocation.io.stderr.write(line)
    const log = createLog({ format: logFormat, level: logLevel, color: false, write })
    if (stayLeft && (await idleIfLeft(data, invocation.io.env, log))) return 'idled' as const
    throw error
  })
  if (settled === 'idled') return EXIT.ok
  if (settled === null) {
    throw new UsageError(
      advice`join needs a topic: ${locally('join <topic>')}, RAFT_P2P_TOPIC or --topic-file. Make a random one with: ${locally('topic')}`,
    )
  }
  return launch(invocation, {
    command: 'join',
    options: optionsOf(invocation, given, settled.topic),
    settled,
  })
}

interface Launch {
  readonly command: 'join' | 'start'
  readonly options: NodeOptions
  readonly settled: SettledTopic
  /** Called when the node listens. */
  readonly onStarted?: (node: LocalNode, log: Log) => void
  /** Called once, after the message that the node is ready. */
  readonly onReady?: (node: LocalNode, log: Log) => Promise<void>
}

/** Runs the node of `join` or `start`, and resolves with the exit code. */
export async function launch(invocation: Invocation, wanted: Launch): Promise<number> {
  const { io, json } = invocation
  const { options, settled } = wanted
  const parsed = parseTopic(options.topic)
  if (switchFlag(invocation, 'print-config')) {
    if (settled.reading === 'former') warn(io, FORMER_WARNING)
    const masked = parsed.isPhrase ? 'a phrase' : `${parsed.text.slice(0, 7)}...`
    printJson(io, configFileOf(options, masked))
    return EXIT.ok
  }
  if (!PLATFORMS.includes(process.platform)) {
    throw new CommandError(
      'platform',
      `a node runs on Linux and macOS, on Windows inside WSL, but not on ${process.platform}`,
    )
  }
  // The node keeps running if the reader of its log closes the pipe.
  io.stderr.on('error', () => {})
  const output = {
    color: io.stderr.isTTY === true && !io.env.NO_COLOR,
    write: (line: string) =>
      options.repl ? writeAbovePrompt(io, line) : void io.stderr.write(line),
  }
  const log = createLog({ format: options.logFormat, level: options.logLevel, ...output })
  const wantsLog = options.explicit.has('log') || options.explicit.has('log-level')
  const startFlags = rememberedWords(givenOf(invocation)).map(pastable)
  const progress =
    io.stderr.isTTY === true && !wantsLog
      ? new JoinProgress({ ...output, addClusterFlags: io.addClusterFlags, startFlags })
      : null
  logReading(progress?.log ?? log, settled)
  try {
    return await runNode(invocation, { ...wanted, parsed, log: progress?.log ?? log, progress })
  } catch (error) {
    if (json || options.logFormat === 'pretty') throw error
    const { code, message, hint, exitCode } = failureOf(error)
    log('error', 'node.failed', { code, message, hint })
    return exitCode
  }
}

/**
 * Writes a log line above the shell's prompt. The `resize` event makes readline redraw the prompt
 * and the typed text.
 */
function writeAbovePrompt({ stdout, stderr }: Invocation['io'], line: string): void {
  const isShared = stdout.isTTY === true && stderr.isTTY === true
  stderr.write(isShared ? `\r\u001b[K${line}` : line)
  if (isShared) stdout.emit('resize')
}

export function givenOf(invocation: Invocation): GivenOptions {
  const flags = { ...(invocation.json ? { log: 'json' } : {}), ...definedFlags(invocation) }
  return givenOptions(invocation, flags)
}

/** Returns the topic of the flags, the environment or the config file, or null if none has one. */
export async function givenTopic(
  invocation: Invocation,
  given: GivenOptions,
): Promise<SettledTopic | null> {
  const source = topicOfFlags(invocation) ?? clusterOfSettings(invocation, given).topic
  if (source === null) return null
  if (source.kind === 'default-file') ensureTopicFile(source.value)
  const location = { data: given.get('data')?.text ?? null, dataRoot: dataRoot(invocation.io.env) }
  return settleTopic(topicFrom(source), location)
}

export function optionsOf({ io }: Invocation, given: GivenOptions, topic: string): NodeOptions {
  const { isPhrase } = parseTopic(topic)
  return resolveOptions(given, { topic, isPhrase, isTty: io.stderr.isTTY === true })
}

function definedFlags({ flags }: Invocation): Record<string, unknown> {
  return Object.fromEntries(Object.entries(flags).filter(([, value]) => value !== undefined))
}

interface Prepared extends Launch {
  readonly parsed: ParsedTopic
  readonly log: Log
  /**
   * Prints progress on a terminal as plain sentences. Null when the node writes an ordinary log
   * instead.
   */
  readonly progress: JoinProgress | null
}

async function runNode(invocation: Invocation, prepared: Prepared): Promise<number> {
  const { options, parsed, log, progress } = prepared
  const functionFlags = options.functions ? serveFlags(options) : []
  surviveExhaustion(log)
  tuneV8()
  if (options.stayLeft && (await idleIfLeft(options.data, invocation.io.env, log))) return EXIT.ok
  const ending = new Ending(log)
  if (parsed.isPhrase && options.lan && !isLoopback(options.listen.host)) {
    const detail = 'a phrase can be guessed, and any machine that knows it can become a member'
    log(
      'warn',
      'topic.phrase',
      plainFields({
        detail,
        advice: advice`make a random topic with: ${locally('topic')}`,
      }),
    )
  }
  await loadNativeCode()
  const { startNode } = await import('../../server/start-node.ts')
  // The node does not report itself ready until the port for apps is open, because a script may
  // call an app as soon as the node is ready.
  let isOpening = Boolean(options.functions)
  const whyStarting = (): string | null =>
    isOpening ? 'this node is still opening the port of its apps' : null
  const launchOf = await ownLaunch(prepared.command, invocation.io.env)
  let taken = ''
  const launchIn = (directory: string): StoredLaunch => {
    taken = directory
    const given = givenOf(invocation)
    const flags = prepared.command === 'join' ? flagsForStart(given) : undefined
    const secrets = secretPathsOf((flag) =>
      flag === 'config' ? invocation.config?.path : given.get(flag)?.text,
    )
    return { launch: launchOf(directory), flags, secrets }
  }
  const starting = ownMachine(options, log).then((machine) =>
    whenDiskHasSpace(log, () => startNode(options, { log, machine, whyStarting, launchIn })),
  )
  // A signal does not cancel the start, because only a started node can release the lock on its
  // data directory: `attach` stops it afterwards. `ending.ended` wins this race only if the start
  // outlasts the shutdown deadline.
  const node = await Promise.race([starting, ending.ended]).catch(async (error) => {
    if (!options.stayLeft || error?.code !== 'removed') throw error
    if (!(await idleIfRemoved(taken, log))) throw error
    return { code: EXIT.ok }
  })
  if (!('stop' in node)) {
    starting.catch(() => {})
    return node.code
  }
  ending.attach(() => node.stop())
  if (options.functions) {
    const listen = options.functions === true ? { host: options.listen.host } : options.functions
    void serveBeside(node, { listen, flags: functionFlags, log }).then(() => {
      isOpening = false
    })
  }
  eraseCopiesWhenLeft(node, invocation.io.env, log)
  if (options.stayLeft) markWhenLeft(node, log)
  prepared.onStarted?.(node, log)
  node.once('ready', async () => {
    if (progress !== null) {
      const flags = await flagsToReach(node.directory, invocation.io)
      const command = locally(`put hello world${flags}`)
      const next = options.repl ? 'Try: PUT hello world' : advice`In another terminal: ${command}`
      const hasKeys = options.machine === null && options.machineExec === null
      progress.ready(
        () => node.status(),
        hasKeys ? next : advice`See: ${locally('call --help')}`,
        flags,
      )
    }
    await prepared.onReady?.(node, log)
  })
  if (options.repl)
    void shellOn(invocation, node.directory).then(() => ending.end('the shell was left'))
  const { code, reason } = await Promise.race([node.stopped, ending.ended])
  log(code === 0 ? 'info' : 'error', 'node.stopped', { code, reason })
  if (options.stayLeft && (await idleIfLeft(node.directory, invocation.io.env, log))) return EXIT.ok
  if (options.stayLeft && (await idleIfRemoved(node.directory, log))) return EXIT.ok
  await endIfDiskHangs(code)
  return code
}

/**
 * Kills the process if a file operation hangs. Node waits for its I/O threads at exit, so only a
 * signal can end it then. SIGTERM is used for exit code 0, because systemd counts that signal as a
 * clean stop.
 */
async function endIfDiskHangs(code: number): Promise<void> {
  const isBusy = (): boolean =>
    process.getActiveResourcesInfo?.().some((one) => one.startsWith('FSReq'))
  for (const endMs = performance.now() + 3000; isBusy(); await sleep(20)) {
    if (performance.now() > endMs)
      process.removeAllListeners('SIGTERM').kill(process.pid, code === 0 ? 'SIGTERM' : 'SIGKILL')
  }
}

/**
 * Retries the start while the disk is full. If the node exited, its supervisor would soon give up,
 * and it would stay down after space is freed.
 */
async function whenDiskHasSpace<T>(log: Log, start: () => Promise<T>): Promise<T> {
  for (let attempt = 0; ; attempt++) {
    try {
      return await start()
    } catch (error) {
      const { code, message } = failureOf(error)
      if (code !== 'disk-full') throw error
      const alarm = { kind: code, detail: `${message} The node starts when there is room.` }
      if (attempt === 0) log('error', 'alarm.raised', { ...alarm, since: new Date().toISOString() })
    }
    await sleep(DISK_RETRY_MS)
  }
}

/**
 * Opens the shell on this node. It uses the admin token from the data directory, so that every
 * shell command is allowed.
 */
async function shellOn({ io, json }: Invocation, data: string): Promise<void> {
  const { attachShell } = await import('../shell/repl.ts')
  const env = { ...io.env, RAFT_P2P_TOKEN: '' }
  const target = await findCluster({ flags: { data }, io: { env } })
  const client = await openClient({ ...target, role: 'admin', timeoutMs: SHELL_CALL_MS })
  try {
    await attachShell(io, client, {
      keepsHistory: true,
      json,
      cluster: { flags: [`--data=${data}`], env },
    })
  } finally {
    client.close()
  }
}

/**
 * Handles shutdown. SIGTERM and SIGINT stop the node gracefully within 5 s. A second signal exits
 * at once, which is as safe as kill -9.
 */
class Ending {
  readonly #ending = Promise.withResolvers<{ code: number; reason: string }>()
  readonly ended = this.#ending.promise
  readonly #log: Log
  #stop: (() => Promise<void>) | null = null
  #reason: string | null = null

  constructor(log: Log) {
    this.#log = log
    onEndingSignal((signal) => this.#signalled(signal))
    onLifelineEnd((demoFolder) => {
      this.end('the demo is gone')
      void this.ended.then(() => removeDemoData(demoFolder))
    })
  }

  /**
   * Registers the function that stops the node, and calls it at once if shutdown was already
   * requested.
   */
  attach(stop: () => Promise<void>): void {
    this.#stop = stop
    if (this.#reason !== null) this.#perform(stop, this.#reason)
  }

  /**
   * Begins the shutdown; later calls do nothing. Even if the start hangs, on a slow disk for
   * example, the process ends within `LIMITS.stopMsMax`.
   */
  end(reason: string): void {
    if (this.#reason !== null) return
    this.#reason = reason
    setTimeout(() => this.#ending.resolve({ code: 0, reason }), LIMITS.stopMsMax).unref()
    if (this.#stop !== null) this.#perform(this.#stop, reason)
  }

  #signalled(signal: NodeJS.Signals): void {
    if (this.#reason !== null) process.exit(1)
    this.end(signal)
  }

  #perform(stop: () => Promise<void>, reason: string): void {
    stop()
      .catch((error) => this.#log('warn', 'node.stop-failed', { error }))
      .finally(() => this.#ending.resolve({ code: 0, reason }))
  }
}
