/**
 * How *advice*, a message that names commands for the user to run (base/pure/advice.ts), is sent. A
 * message stays plain text, and the field `commands` beside it says which parts of it are commands,
 * and where each runs.
 */
import {
  adviceOf,
  type Command,
  type Part,
  PLACES,
  partsOf,
  plain,
  plainCommand,
  type Text,
} from '../base/pure/advice.ts'

export interface CommandSpan {
  /** The offset of the command in the text, in UTF-16 code units. */
  readonly start: number
  /** The offset after its last character. */
  readonly end: number
  /** Where it runs. */
  readonly on: Command['on']
}

interface SentMessage {
  readonly message: string
  readonly commands?: readonly CommandSpan[]
}

const PROGRAM = 'raft-p2p '

/** Returns the field to send beside `plain(text)`. */
export function sentCommands(text: Text): { readonly commands?: readonly CommandSpan[] } {
  const commands: CommandSpan[] = []
  let end = 0
  for (const part of partsOf(text)) {
    const start = end
    end += (typeof part === 'string' ? part : plainCommand(part)).length
    if (typeof part !== 'string') commands.push({ start, end, on: part.on })
  }
  return commands.length === 0 ? {} : { commands }
}

/** Returns the fields of an error that carry `text`. */
export function messageFields(text: Text): SentMessage {
  return { message: plain(text), ...sentCommands(text) }
}

/** The reverse of `messageFields`. */
export function messageText({ message, commands = [] }: SentMessage): Text {
  return receivedText(message, commands)
}

/** Rebuilds a node's advice. `commands` is untrusted, so a span that fits no command is ignored. */
export function receivedText(text: string, commands: unknown = commandsIn(text)): Text {
  const parts: Part[] = []
  let done = 0
  for (const span of Array.isArray(commands) ? commands : []) {
    const { start, end, on } = Object(span)
    if (!Number.isInteger(start) || !Number.isInteger(end) || !PLACES.includes(on)) continue
    if (start < done || end < start || end > text.length) continue
    if (!text.slice(start, end).startsWith(PROGRAM)) continue
    parts.push(text.slice(done, start), { words: text.slice(start + PROGRAM.length, end), on })
    done = end
  }
  return done === 0 ? text : adviceOf([...parts, text.slice(done)])
}

/**
 * Turns a command that was stored as plain text back into advice. It counts as a command for the
 * cluster, and not for one machine.
 */
export function storedCommand(text: string): Text {
  return receivedText(text, [{ start: 0, end: text.length, on: 'cluster' }])
}

/**
 * Matches a command in plain text. A message quotes the user's data in double quotes, which the
 * first alternative skips. It puts a command between backticks, or after a colon or "with".
 */
const COMMAND =
  /"(?:[^"\\]|\\.)*"|(?<=`)raft-p2p [^`\n]+(?=`)|(?<=: |with )raft-p2p(?: (?:<[\w ]+>|[\w=-]+(?:\.[\w-]+)*))+(?=$|[.,;](?: |$))/g
const OF_CLUSTER =
  /^raft-p2p (backup(?! restore)|bucket|config|files|functions|invite|layout|lease|lock|members|points|snapshot save|status|token|user)\b(?!.* --data )/

/**
 * Finds the commands in a message by their text. No other code does that. It is for the formats
 * that have no field for `commands`: the leader's alarms, the refusal of a link, and the stored
 * failure of a backup.
 */
function commandsIn(text: string): CommandSpan[] {
  if (!text.includes(PROGRAM)) return []
  return [...text.matchAll(COMMAND)].map(({ 0: found, index: start }) => ({
    start,
    end: start + found.length,
    on: OF_CLUSTER.test(found) ? 'cluster' : 'local',
  }))
}
