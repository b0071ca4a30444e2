/**
 * Turns what workerd prints into the lines of a function's log: without secrets and workerd's own
 * chatter, and with stack traces that name source files.
 */
import { decodeJsonObject } from '../../base/json.ts'
import { startOfCut } from '../../hosting/printed-lines.ts'
import { redactorOf } from '../../hosting/redaction.ts'
import { ALARM_INDEX_ID } from '../../protocol/alarm-index.ts'
import { SourceLookup } from '../built-in/source-lookup.ts'
import type { Variables } from '../store/record.ts'
import type { Source } from '../store/source.ts'

import { CONTROL_SOCKET } from './config/config.ts'
import { FACETS_LINE } from './facets-line.ts'
import { type Query, queryIn } from './placement/query-line.ts'
import { type Progress, progressIn } from './progress-line.ts'
import { PASSED_ON_FRAME, UNCAUGHT_LINE } from './uncaught-line.ts'

const START_ERROR_LINES_MAX = 20
/** workerd's own reports of a file that it cannot write, or that is gone. */
const FILE_ERROR =
  /No space left on device|Disk quota exceeded|Read-only file system|Input\/output error|No such file or directory/
/** workerd puts this before each line that is written to `process.stdout` or `process.stderr`. */
const STREAM_LABEL = /^std(out|err): /
/** The second form is about the index of alarms. */
const GAP =
  /(?:\/([\da-f]{64}): takeover failed|restoring System DO at epoch \d+): replica: the log is missing frames/
/** A match begins only at the start of a word. Otherwise a long word would take quadratic time. */
const LOCATION = /(?<![^\s()])(?:file:\/\/\/bundle\/)?([^\s()]+):(\d+):(\d+)(?=\)?$)/

export class Output {
  readonly redact: (text: string) => string
  readonly printed: (line: string) => void
  progressed = (_progress: Progress): void => {}
  queried = (_query: Query): void => {}
  metGap = (_id: string): void => {}
  threw = (): void => {}
  deletesFacets = (): void => {}
  readonly #secrets: Variables
  readonly #main: string | undefined
  readonly #sourceMap: string | null
  #lookup: SourceLookup | undefined
  readonly #peerPort = Promise.withResolvers<number>()
  readonly peerPort = this.#peerPort.promise
  readonly #listening = Promise.withResolvers<void>()
  /** Resolves when the process has loaded the code, and listens. */
  readonly listening = this.#listening.promise
  readonly #fileError = Promise.withResolvers<string>()
  /** Resolves with the system's error when the process cannot use one of its files. */
  readonly fileError = this.#fileError.promise
  #lastLogged: string | null = null
  #startErrors: string[] | null = []

  constructor({ sourceMap, workerd }: Source, secrets: Variables, printed: (line: string) => void) {
    this.#secrets = withEscapes(secrets)
    this.redact = redactorOf(this.#secrets)
    this.printed = printed
    this.#main = workerd?.modules[0]?.name
    this.#sourceMap = sourceMap
  }

  /** The errors of a process that has not started. */
  get startErrors(): string {
    return this.#startErrors?.slice(0, START_ERROR_LINES_MAX).join('\n') ?? ''
  }

  started(): void {
    this.#startErrors = null
  }

  add(raw: string, isCut = false): void {
    const entry = (isCut ? cutEntryIn(raw) : decodeJsonObject(Buffer.from(raw))) ?? {}
    if (entry.event === 'listen' && entry.socket === CONTROL_SOCKET) this.#listening.resolve()
    if (entry.event === 'listen-cluster') return this.#peerPort.resolve(Number(entry.port))
    if (entry.event === 'listen') return
    // A service worker prints plain lines, which may happen to be JSON.
    const {
      level = 'error',
      source,
      message = raw,
    } = 'timestamp' in entry ? entry : ({} as typeof entry)
    if (message === FACETS_LINE) return this.deletesFacets()
    const query = queryIn(`${message}`)
    if (query !== null) return this.queried(query)
    const progress = progressIn(`${message}`)
    if (progress !== null) return this.progressed(progress)
    const shown =
      source === undefined
        ? `${message}`.replace(STREAM_LABEL, '')
        : ownMessage(`${message}`, level)
    const isOwn = source !== undefined && level !== 'info' && !`${message}`.includes('jsg.')
    const [fileError] = (isOwn && FILE_ERROR.exec(`${message}`)) || []
    if (fileError !== undefined) this.#fileError.resolve(fileError)
    const gap = isOwn && GAP.exec(`${message}`)
    if (gap) this.metGap(gap[1] ?? ALARM_INDEX_ID)
    if (shown === null) return
    if (shown === UNCAUGHT_LINE) return this.threw()
    // workerd repeats the exception of a WebSocket's listener, which inside/uncaught-log.ts logged.
    const isRepeated = source !== undefined && shown === this.#lastLogged
    this.#lastLogged = source === undefined ? shown : null
    if (isRepeated) return
    for (const text of (isCut ? startOfCut(shown, this.#secrets) : this.redact(shown)).split(
      '\n',
    )) {
      const line = /^\s+at /.test(text) ? this.#mapped(text) : text
      if (level === 'error') this.#startErrors?.push(line)
      this.printed(line)
    }
  }

  #mapped(frame: string): string {
    return frame.replace(LOCATION, (all, file, line, column) => {
      if (file !== this.#main || this.#sourceMap === null) return all
      this.#lookup ??= new SourceLookup(this.#sourceMap)
      return this.#lookup.find(Number(line), Number(column)) ?? all
    })
  }
}

/**
 * When a function prints a JavaScript object that contains a secret, the secret appears with the
 * escapes of JSON or of `util.inspect`.
 */
function withEscapes(secrets: Variables): Variables {
  const forms = Object.values(secrets).flatMap((secret) => {
    const json = secret.replace(/.+/g, (line) => JSON.stringify(line).slice(1, -1))
    const inspected = json.replaceAll('\\"', '"')
    return [secret, json, inspected, inspected.replaceAll("'", "\\'")]
  })
  return Object.fromEntries([...new Set(forms)].entries())
}

/**
 * The message is the last field of a JSON log entry. Where an overlong line was cut, the cut may
 * have hit an escape such as \u0001.
 */
function cutEntryIn(raw: string): ReturnType<typeof decodeJsonObject> {
  for (let end = raw.length; end > raw.length - 6; end--) {
    const entry = decodeJsonObject(Buffer.from(`${raw.slice(0, end)}"}`))
    if (entry) return entry
  }
  return null
}

/**
 * Returns what concerns the user in one of workerd's own messages, or null. It reports an exception
 * three times, and only once with its stack.
 */
function ownMessage(message: string, level: unknown): string | null {
  // The console output of a service worker arrives in this form.
  const [, list] = /^console\.log\(\); message\(\) = (\[.*)$/s.exec(message) ?? []
  if (list !== undefined) return argumentsIn(list)
  const exception = /^uncaught exception; source = (.*?); (?:stack|exception) = /.exec(message)
  // The D1 service passes its error on to the function, which may catch it.
  if (exception !== null && message.includes('(file:///bundle/workerd-d1:')) return null
  if (exception !== null && message.includes(PASSED_ON_FRAME)) return null
  if (exception !== null) return `${exception[1]} ${message.slice(exception[0].length)}`
  // The host imports those alarms (cluster/alarm-import.ts).
  if (message.includes('found legacy per-node alarm files')) return null
  // The host has logged why it resets the Durable Objects.
  if (message.includes('Application called abortAllDurableObjects')) return null
  if (level === 'info' || /^Uncaught exception: .*\bjsg\./.test(message)) return null
  return message.replace(/\nstack: .*/g, '')
}

/** A list that was cut is not shown, because its escapes would keep a secret from being found. */
function argumentsIn(list: string): string {
  const values = decodeJsonObject(Buffer.from(`{"values":${list}}`))?.values
  if (!Array.isArray(values)) return '(a line that is too long for the log)'
  return values.map((one) => (typeof one === 'string' ? one : JSON.stringify(one))).join(' ')
}
