/** The uploads of this tab. They run one after another, and go on in the other views. */
import { signal } from '@preact/signals'
import type { Client } from '../../client/client.ts'
import { CANCELLED, type Failure, failureOf } from './upload-failure.ts'

const LOOKUPS_AT_ONCE = 16
const NOTHING = { files: 0, bytes: 0, sentBytes: 0, stored: 0, skipped: 0, key: '' }

export interface Upload {
  readonly bucket: string
  readonly key: string
  readonly file: File
}

type Answer = 'replace' | 'skip' | 'cancel'

export class UploadQueue {
  readonly progress = signal(NOTHING)
  readonly failures = signal<readonly (Upload & Failure)[]>([])
  /** The number of batches, one for each drop or pick of files, that are unfinished. */
  readonly pending = signal(0)
  readonly question = signal<{ keys: string[]; answer: (answer: Answer) => void } | null>(null)
  readonly #connect: () => Client
  #cancelled = new AbortController()
  #last = Promise.resolve()

  /**
   * Uploads need their own client, because the page replaces its client when it learns of a node.
   */
  constructor(connect: () => Client) {
    this.#connect = connect
  }

  add(uploads: readonly Upload[]): void {
    if (this.pending.value++ === 0) this.clear()
    this.#count('files', uploads.length)
    this.#count(
      'bytes',
      uploads.reduce((sum, { file }) => sum + file.size, 0),
    )
    const { signal } = this.#cancelled
    this.#last = this.#last.then(async () => {
      const client = this.#connect()
      await this.#send(client, uploads, signal).catch((error) =>
        this.#fail(uploads, signal.aborted ? CANCELLED : failureOf(error)),
      )
      client.close()
      this.pending.value--
    })
  }

  cancel(): void {
    this.#cancelled.abort()
    this.#cancelled = new AbortController()
    this.question.value?.answer('cancel')
  }

  clear(): void {
    this.progress.value = NOTHING
    this.failures.value = []
  }

  async #send(client: Client, uploads: readonly Upload[], signal: AbortSignal): Promise<void> {
    const existing = await existingOf(client, uploads, signal)
    const answer = existing.size === 0 ? 'skip' : await this.#ask(existing)
    if (answer === 'cancel') return this.#fail(uploads, CANCELLED)
    for (const [at, upload] of uploads.entries()) {
      const before = this.progress.value.sentBytes
      const advance = (bytes: number): void => {
        this.progress.value = { ...this.progress.value, key: upload.key, sentBytes: before + bytes }
      }
      advance(0)
      if (answer === 'skip' && existing.has(upload)) this.#count('skipped', 1)
      else {
        const failure = await client.files
          .put(upload.bucket, upload.key, upload.file, {
            signal,
            ifAbsent: !existing.has(upload),
            onProgress: ({ bytes }) => advance(bytes),
          })
          .then(() => null, failureOf)
        if (failure === null) this.#count('stored', 1)
        else this.#fail([upload], failure)
        if (failure?.endsAll)
          return this.#fail(uploads.slice(at + 1), { ...failure, text: 'Not begun' })
      }
      advance(upload.file.size)
    }
  }

  #ask(existing: ReadonlySet<Upload>): Promise<Answer> {
    return new Promise<Answer>((answer) => {
      this.question.value = { keys: Array.from(existing, ({ key }) => key), answer }
    }).finally(() => {
      this.question.value = null
    })
  }

  #count(field: Exclude<keyof typeof NOTHING, 'key'>, more: number): void {
    this.progress.value = { ...this.progress.value, [field]: this.progress.value[field] + more }
  }

  #fail(uploads: readonly Upload[], failure: Failure): void {
    this.failures.value = this.failures.value.concat(uploads.map((one) => ({ ...one, ...failure })))
  }
}

async function existingOf(
  client: Client,
  uploads: readonly Upload[],
  signal: AbortSignal,
): Promise<Set<Upload>> {
  const existing = new Set<Upload>()
  const lookUp = (upload: Upload): Promise<unknown> =>
    client.files.stat(upload.bucket, upload.key, { signal }).then(
      (found) => found && existing.add(upload),
      // A key that the node refuses is no error here, because its upload will report that.
      (error) => ['bad-request', 'unauthorised'].includes(error.code) || Promise.reject(error),
    )
  for (let at = 0; at < uploads.length; at += LOOKUPS_AT_ONCE)
    await Promise.all(uploads.slice(at, at + LOOKUPS_AT_ONCE).map(lookUp))
  return existing
}
