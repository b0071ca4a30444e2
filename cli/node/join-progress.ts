/**
 * The progress messages that `join` shows on a terminal when no log format was asked for: a few
 * sentences until the node is ready, and then the changes of leader and members. Warnings and
 * errors are never dropped, but they too are printed as sentences.
 */

import pc from 'picocolors'
import {
  advice,
  isAdvice,
  joined,
  locally,
  plain,
  type Text,
  textIn,
} from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import type { NodeStatus } from '../../client/client.ts'
import { fieldText, type Log, type LogFields, logInto } from '../../options/log.ts'
import type { AddClusterFlags } from '../output/types.ts'

/**
 * Low-level info events that are hidden, because the sentences summarise them. `--log pretty` shows
 * them.
 */
const DETAILS = /^(election|vote|role|snapshot|founding|autopilot)\./

const CLEAR_TEXT =
  'Links between nodes are encrypted. HTTP and etcd clients on other machines send their tokens in clear text, unless the node has --tls-cert and --tls-key.'

export interface ProgressParts {
  /** Prints one line, which includes its newline. */
  readonly write: (line: string) => void
  readonly color: boolean
  readonly addClusterFlags?: AddClusterFlags | undefined
  /** The flags of this command that `start` needs too, quoted for a shell. */
  readonly startFlags?: readonly string[]
}

export class JoinProgress {
  /** The log to give the node. */
  readonly log: Log
  readonly #parts: ProgressParts
  readonly #colors: ReturnType<typeof pc.createColors>
  /** Returns the node's status. Null until the node is ready, and while it stops. */
  #status: (() => NodeStatus) | null = null
  /**
   * The last sentence printed on each subject, so that a repeated event does not print it again.
   */
  readonly #told = new Map<string, string>()
  /** The highest count of nodes ready to found the cluster since a peer last disconnected. */
  #mostFounders = 0
  #isClearText = false
  #hasFailed = false

  constructor(parts: ProgressParts) {
    this.#parts = parts
    this.#colors = pc.createColors(parts.color)
    this.log = logInto((level, event, fields, context) => {
      if (this.#tell(event, level === 'info', fields, context.node)) return
      const text = sentenceOf(event, fields)
      if (level === 'error') this.#say(advice`Error: ${text}`, this.#colors.red)
      else if (level === 'warn') this.#say(advice`Warning: ${text}`, this.#colors.yellow)
      else this.#say(text)
    }, 'info')
  }

  /**
   * Prints the "ready" message. `next` suggests a first command, and `flags` are the flags that a
   * command needs to reach this node.
   */
  ready(status: () => NodeStatus, next: Text, flags: string): void {
    this.#status = status
    const now = status()
    this.#told.set('leader', leaderText(now))
    this.#told.set('members', membersText(now))
    this.#say(`${membersText(now)} ${leaderText(now)}`)
    // Print the command and not the link, because the link contains a token and this output may be
    // saved or shared.
    this.#say(advice`For a link to the dashboard: ${locally(`dashboard${flags}`)}`)
    this.#say(advice`${now.name} is ready. ${next}`, this.#colors.green)
  }

  /** Returns false for an event that has no sentence of its own, and is not hidden. */
  #tell(event: string, isInfo: boolean, fields: LogFields, name: string): boolean {
    // Every node with the default flags logs this warning, that clients connect without TLS, as its
    // first event. It is held back, and printed as a plain note after the node's address.
    if (event === 'gateway.clear-text') {
      this.#isClearText = true
      return true
    }
    // A failed node logs its reason twice, because `node.stopped` repeats that of `node.failed`.
    if (event === 'node.stopped' && this.#hasFailed)
      return this.#news('node', `${name} has stopped.`)
    this.#hasFailed ||= event === 'node.failed'
    if (!isInfo) return false
    switch (event) {
      case 'node.listening':
        this.#say(`${name} listens on ${fields.url}. Ctrl-C stops it.`)
        this.#say(`Its data is in ${fields.data}`)
        if (this.#isClearText) this.#say(CLEAR_TEXT)
        return true
      case 's3.listening':
        this.#say(`S3 clients connect to ${fields.url}`)
        return true
      case 'cluster.waiting':
        // Skip a lower count: it dips for a moment while a new node links to the others.
        if (Number(fields.have) < this.#mostFounders) return true
        this.#mostFounders = Number(fields.have)
        return this.#news('cluster', waitingText(fields))
      case 'founding.alone':
        return this.#news(
          event,
          joined([sentenceOf(event, fields), ...(this.#parts.startFlags ?? [])], ' '),
        )
      case 'founding.waiting':
      case 'founding.cluster-seen':
        // Print the event's text, which names the awaited cluster. Skip a text that counts the
        // founders, because `cluster.waiting` prints that count.
        return /founders are here/.test(`${fields.text}`) || this.#news(event, `${fields.text}`)
      case 'cluster.founded':
        return this.#news('cluster', 'Founded a new cluster.')
      case 'cluster.joined':
        return (
          fields.admitted !== false ||
          this.#news('cluster', 'Found the cluster, and asked for admission.')
        )
      case 'link.up':
        return (
          this.#status === null || this.#news(`link ${fields.name}`, `Connected to ${fields.name}.`)
        )
      case 'link.down':
        if (fields.last === true) this.#mostFounders = 0
        return (
          this.#status === null ||
          fields.last !== true ||
          this.#news(`link ${fields.name}`, `Lost the connection to ${fields.name}.`)
        )
      case 'leader.changed':
        return this.#status === null || this.#news('leader', leaderText(this.#status()))
      case 'config.changed':
        return this.#status === null || this.#news('members', membersText(this.#status()))
      case 'node.stopping':
        this.#status = null
        return true
      case 'node.stopped':
        return this.#news('node', `${name} has stopped.`)
      default:
        return DETAILS.test(event)
    }
  }

  #news(subject: string, sentence: Text): true {
    if (this.#told.get(subject) !== plain(sentence)) this.#say(sentence)
    this.#told.set(subject, plain(sentence))
    return true
  }

  /**
   * Prints a sentence with the time. Control characters are escaped, because names come from other
   * machines.
   */
  #say(sentence: Text, paint = (text: string) => text): void {
    const time = this.#colors.dim(new Date().toISOString().slice(11, 19))
    this.#parts.write(
      `${time} ${paint(escapeControls(this.#parts.addClusterFlags?.(sentence) ?? plain(sentence)))}\n`,
    )
  }
}

/** Returns the event's own text, or else its name in words with its fields. */
function sentenceOf(event: string, fields: LogFields): Text {
  const [reason, detail, text = detail, remedy] = ['reason', 'detail', 'text', 'advice'].map(
    (name) => textIn(fields, name),
  )
  if (isText(text)) return joined([reason, text, remedy].filter(isText), '; ')
  if (event === 'node.failed' && isText(reason)) return advice`${reason} (${fields.code})`
  const values = Object.entries(fields).flatMap(([name, value]) =>
    value === undefined || name === 'term' ? [] : `${name} ${fieldText(value)}`,
  )
  return event.replace(/[.-]/g, ' ') + (values.length > 0 ? ` (${values.join(', ')})` : '')
}

function isText(value: unknown): value is Text {
  return typeof value === 'string' || isAdvice(value)
}

function waitingText({ have, need, missing }: LogFields): string {
  // A node that was started with an invitation never creates a cluster. It does not count itself as
  // a founder, so the count is 0.
  if (have === 0) return 'Looking for a member of the cluster.'
  const lacking = Number(need) - Number(have)
  if (lacking <= 0) return 'Enough nodes are here to found a cluster.'
  const names = Array.isArray(missing) ? missing.join(', ') : ''
  return `${have} of ${need} nodes are here. A new cluster needs ${names || `${lacking} more with this topic`}.`
}

function leaderText({ members }: NodeStatus): string {
  const leader = members.find(({ isLeader }) => isLeader)
  return leader === undefined ? 'There is no leader.' : `${leader.name} leads.`
}

function membersText({ members }: NodeStatus): string {
  const names = members.map(({ name, role }) => (role === 'voter' ? name : `${name} (stand-by)`))
  return `Members: ${names.join(', ')}.`
}
