/**
 * The logger of a node (not the Raft log): events with fields, as JSON lines or as coloured text.
 * The names of events and fields are stable. Callers must never pass a topic, a token or a secret
 * key. A log call never throws to its caller (see `logInto`), and never writes two lines for one
 * event.
 */
import pc from 'picocolors'
import type { LogFormat, LogLevel } from './config.ts'

/** The fields that identify the logging node in each line. */
export interface LogContext {
  /** The name of the node. */
  readonly node: string
  /** Null before the node belongs to a cluster. */
  readonly clusterId: string | null
  /** The node's Raft term; 0 before it belongs to a cluster. */
  readonly term: number
}

export type LogFields = Readonly<Record<string, unknown>>

export interface Log {
  (level: LogLevel, event: string, fields?: LogFields): void
  /** Sets the function that is called for each later line to supply its `LogContext`. */
  identify(context: () => LogContext): void
  /**
   * True when a line of this level would be written: guards fields that cost something to compute.
   */
  enabled(level: LogLevel): boolean
}

export interface LogOptions {
  readonly format: LogFormat
  /** The least level that is written. */
  readonly level: LogLevel
  /** Called with each formatted line, including its newline. */
  readonly write: (line: string) => void
  /** Whether the pretty format uses colours. */
  readonly color?: boolean
  /** Returns the wall clock in milliseconds since 1970. */
  readonly now?: () => number
}

const LEVELS: readonly LogLevel[] = ['debug', 'info', 'warn', 'error']
const UNKNOWN_NODE: LogContext = { node: '-', clusterId: null, term: 0 }
/** Event names are padded to this width, so that fields line up. */
const EVENT_WIDTH = 18

export function createLog(options: LogOptions): Log {
  const colors = pc.createColors(options.color ?? false)
  const now = options.now ?? Date.now
  const format = options.format === 'json' ? jsonLine : prettyLine
  return logInto((level, event, fields, context) => {
    const line: Line = { time: new Date(now()), level, event, context, fields }
    options.write(format(line, colors))
  }, options.level)
}

/**
 * Called for each logged event. `fields` holds only the event's own fields; the common ones are in
 * `context`.
 */
export type LogFunction = (
  level: LogLevel,
  event: string,
  fields: LogFields,
  context: LogContext,
) => void

/** Creates a logger that passes each event of at least `level` to `tell`, unformatted. */
export function logInto(tell: LogFunction, level: LogLevel): Log {
  const least = LEVELS.indexOf(level)
  let context: () => LogContext = () => UNKNOWN_NODE
  const enabled = (asked: LogLevel): boolean => LEVELS.indexOf(asked) >= least
  const log = (asked: LogLevel, event: string, fields: LogFields = {}): void => {
    if (!enabled(asked)) return
    try {
      tell(asked, event, fields, context())
    } catch (error) {
      // Rethrow an error from `tell` later, as an uncaught exception, so that it cannot interrupt
      // the node in the middle of its work.
      setImmediate(() => {
        throw error
      })
    }
  }
  return Object.assign(log, {
    enabled,
    identify(next: () => LogContext): void {
      context = next
    },
  })
}

interface Line {
  readonly time: Date
  readonly level: LogLevel
  readonly event: string
  readonly context: LogContext
  readonly fields: LogFields
}

type Colors = ReturnType<typeof pc.createColors>

/** The six common fields come first and cannot be overwritten by the event's own. */
function jsonLine({ time, level, event, context, fields }: Line): string {
  const { node, clusterId, term } = context
  const common = { time: time.toISOString(), level, event, node, clusterId, term }
  const own = Object.fromEntries(
    Object.entries(fields)
      .filter(([name]) => !(name in common))
      .map(([name, value]) => [name, plain(value)]),
  )
  return `${safeJson({ ...common, ...own })}\n`
}

function prettyLine(line: Line, colors: Colors): string {
  const paint = paintOf(line, colors)
  // The event's own `term` is dropped, because the context's term is printed first, as in the JSON
  // format.
  const fields = Object.entries(line.fields)
    .filter(([name, value]) => value !== undefined && name !== 'term')
    .map(([name, value]) => `${colors.dim(`${name}=`)}${fieldText(value)}`)
  const head = [
    colors.dim(line.time.toISOString().slice(11, 23)),
    colors.bold(line.context.node),
    paint(line.event.padEnd(EVENT_WIDTH)),
  ]
  if (line.context.term > 0) fields.unshift(`${colors.dim('term=')}${line.context.term}`)
  return `${[...head, ...fields].join(' ')}\n`
}

/**
 * Chooses an event's colour: red for errors and raised alarms, yellow for warnings and lost links,
 * and otherwise by prefix, so that `leader.changed` stands out.
 */
function paintOf({ level, event }: Line, colors: Colors): (text: string) => string {
  if (level === 'error' || event === 'alarm.raised') return colors.red
  if (level === 'warn' || event === 'link.down') return colors.yellow
  switch (event.split('.')[0]) {
    case 'cluster':
    case 'config':
      return colors.magenta
    case 'leader':
      return colors.green
    case 'role':
    case 'election':
    case 'vote':
      return colors.cyan
    case 'snapshot':
      return colors.blue
    default:
      return colors.dim
  }
}

/** Makes a value JSON-friendly: bytes become hex, an error its message, a bigint a string. */
function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString('hex')
  if (value instanceof Error) return value.message
  if (typeof value === 'bigint') return value.toString()
  return value
}

/**
 * Quotes any value that is not a plain word, so that untrusted text such as a peer's name cannot
 * forge a line or inject colours.
 */
export function fieldText(field: unknown): string {
  const value = plain(field)
  if (typeof value === 'string' && /^[\w.:/@[\]+-]+$/.test(value)) return value
  return safeJson(value)
}

function safeJson(value: unknown): string {
  try {
    // JSON leaves the C1 control characters as they are, and terminals obey some of them.
    return (JSON.stringify(value) ?? 'null').replace(
      /[\u007f-\u009f\u2028\u2029]/g,
      (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`,
    )
  } catch {
    return '"(not printable)"'
  }
}
