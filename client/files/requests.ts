/** The requests for files that are safe to repeat, and the listing of a bucket. */

import { invariant } from '../../base/pure/assert.ts'
import type { FileRequests } from '../../protocol/admin/table.ts'
import { RaftError, type RaftErrorCode } from '../../protocol/errors.ts'
import type { FileInfo } from '../../protocol/objects.ts'
import type { CallOptions } from '../connection/call.ts'
import { askFiles, type FileConnection } from '../file-requests.ts'
import { isTransient, retry } from '../retry.ts'

export const ATTEMPTS_MAX = 3

export type FilePath = Readonly<Record<'bucket' | 'key', string>>
type ListQuery = FileRequests['list'][0]
type ListPage = FileRequests['list'][1]

export function askRepeatedly<Type extends keyof FileRequests>(
  connection: FileConnection,
  type: Type,
  args: FileRequests[Type][0],
  options: CallOptions = {},
): Promise<FileRequests[Type][1]> {
  return repeatedly(async () => (await askFiles(connection, type, args, options)).head, options)
}

/**
 * Sends a request again if its connection was lost. A request is bound to its node, so it also
 * fails early when the client moves to another node. With `timeoutMs` it is repeated in that case
 * too, while time is left.
 */
export function repeatedly<T>(attempt: () => Promise<T>, options: CallOptions): Promise<T> {
  const endMs = performance.now() + (options.timeoutMs ?? 0)
  const mayPass = (error: unknown): boolean => {
    const { code, maybeApplied } = error as RaftError
    const wasLost = code === 'unreachable' && maybeApplied
    return wasLost || (isTransient(error) && performance.now() < endMs)
  }
  return retry(attempt, { attemptsMax: ATTEMPTS_MAX, mayPass })
}

/** Sends a request that changes nothing. */
export const askToRead: typeof askRepeatedly = (...given) =>
  askRepeatedly(...given).catch((error) => Promise.reject(withoutDoubt(error)))

/**
 * The dispatcher takes each admin operation for a write that "may have been applied". This corrects
 * the error of one that changes nothing.
 */
export function withoutDoubt(error: unknown): unknown {
  if (!(error instanceof RaftError) || !error.maybeApplied) return error
  const { code, retriable, cause } = error
  const message = PLAIN_MESSAGES[code] ?? error.message
  return new RaftError({ code, message, retriable, maybeApplied: false, cause })
}

const PLAIN_MESSAGES: Partial<Record<RaftErrorCode, string>> = {
  timeout: 'no answer in time',
  aborted: 'the call was aborted',
}

/** Yields the pages of a listing. `askPage` decides how each request is sent and retried. */
export async function* listPages(
  askPage: (query: ListQuery) => Promise<ListPage>,
  query: Pick<ListQuery, 'bucket' | 'prefix'> & Partial<ListQuery>,
): AsyncGenerator<ListPage> {
  for (let after: string | null = query.after ?? ''; after !== null;) {
    const page: ListPage = await askPage({ delimiter: '', ...query, after })
    yield page
    after = page.next
  }
}

/** The request must have had `listsVersions` or `isDetailed`. */
export function versionOf({ version }: FileInfo): number {
  invariant(version !== undefined, 'the version of a file must have been requested')
  return version
}
