/**
 * The last lines that a volume's program has printed. They are kept among the volume's keys, so
 * they outlast its machine. Like the logs of apps, only an administrator can read them.
 */
import { type LogLine, lineOf } from '../base/files/log-file.ts'
import { type Access, earlierTokensOf, tokenOf } from '../hosting/access.ts'
import { decrypt, encrypt } from '../hosting/cipher.ts'
import { SEQUENCE_DIGITS, volumeKeysOf } from '../protocol/volumes.ts'
import type { Term } from './term.ts'

const FLUSH_MS = 500
/** A page is written again with each new line, until it has this size. */
const PAGE_CHARS = 4096
const PAGES_MAX = 32
const REFUSALS_MAX = 10
/** One flush sends at most this much, so that a chatty program cannot fill a thin line. */
const FLUSH_CHARS_MAX = 16_384

export interface Page {
  readonly node: string
  readonly lines: readonly LogLine[]
}

const sizeOf = ({ at, text }: LogLine): number => at.length + text.length

export class OutputWriter {
  readonly #term: Term
  readonly #machine: string
  #fresh: LogLine[] = []
  #freshChars = 0
  #leftOut = 0
  #page: LogLine[] = []
  #pages = 0
  #timer: NodeJS.Timeout | undefined
  #last: Promise<void> = Promise.resolve()
  /** A `run` without the admin role has no key to encrypt with, and soon stops asking. */
  #refusals = 0

  constructor(term: Term, machine: string) {
    this.#term = term
    this.#machine = machine
  }

  add(text: string): void {
    if (this.#refusals >= REFUSALS_MAX) return
    const line = lineOf(text)
    this.#fresh.push(line)
    for (this.#freshChars += sizeOf(line); this.#freshChars > FLUSH_CHARS_MAX; this.#leftOut++)
      this.#freshChars -= sizeOf(this.#fresh.shift() as LogLine)
    this.#timer ??= setTimeout(() => this.flush(), FLUSH_MS).unref()
  }

  /** It never rejects. Lines that could not be stored go with the next ones. */
  flush(): Promise<void> {
    this.#last = this.#last
      .then(() => this.#store())
      .catch((error) => {
        if (error?.code === 'unauthorised' && ++this.#refusals === 1)
          this.#term.store.client.renewConnection()
      })
    return this.#last
  }

  async #store(): Promise<void> {
    clearTimeout(this.#timer)
    this.#timer = undefined
    const { store, number, ended: signal } = this.#term
    const { client, keys } = store
    if (this.#fresh.length === 0 || signal.aborted) return
    const adminToken = await tokenOf(client, 'admin')
    this.#refusals = 0
    const isNew =
      this.#pages === 0 || this.#page.reduce((sum, line) => sum + sizeOf(line), 0) >= PAGE_CHARS
    if (isNew) [this.#page, this.#pages] = [[], this.#pages + 1]
    const at = this.#fresh[0]?.at ?? ''
    if (this.#leftOut > 0) this.#page.push({ at, text: `(${this.#leftOut} lines are left out)` })
    this.#page.push(...this.#fresh.splice(0))
    this.#freshChars = this.#leftOut = 0
    const place = [number, this.#pages].map((one) => `${one}`.padStart(SEQUENCE_DIGITS, '0'))
    const key = keys.output + place.join('-')
    const page: Page = { node: this.#machine, lines: this.#page }
    const { items = [] } = isNew ? await client.list(keys.output, { keysOnly: true, signal }) : {}
    await client.txn(
      {
        if: [[keys.primary, 'createRevision', '=', number]],
        do: [
          ['put', key, encrypt(page, key, adminToken)],
          ...items.slice(0, 1 - PAGES_MAX).map((old) => ['delete', old.key] as const),
        ],
      },
      { signal },
    )
  }
}

/** Yields the stored lines. With `follow` it then yields new ones, until that signal aborts. */
export async function* outputOf(
  access: Access,
  name: string,
  follow?: AbortSignal,
): AsyncGenerator<(LogLine & { readonly node: string })[]> {
  const { client, adminToken } = access
  const { output } = volumeKeysOf(name)
  const { trusted, retired } = await earlierTokensOf(access)
  const seen = new Map<string, number>()
  const newIn = (key: string, value: string): (LogLine & { node: string })[] => {
    const opened = [adminToken, ...trusted, ...retired]
      .values()
      .map((one) => decrypt(value, key, one))
    const { node = '', lines = [] } = (opened.find(Boolean) as Page | undefined) ?? {}
    const count = seen.get(key)
    seen.set(key, lines.length)
    return lines.slice(count).map((line) => ({ node, ...line }))
  }
  const { items, revision = 0 } = await client.list(output, { from: output })
  yield items.flatMap(({ key, value }) => newIn(key, value))
  if (follow === undefined) return
  try {
    for await (const event of client.watch(output, { from: revision + 1, signal: follow })) {
      const key = `${Buffer.from(event.key)}`
      if (event.type === 'put') yield newIn(key, `${Buffer.from(event.value)}`)
      else seen.delete(key)
    }
  } catch (error) {
    if (!follow.aborted) throw error
  }
}
