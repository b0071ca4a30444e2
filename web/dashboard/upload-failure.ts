/** Says why an upload has failed, and whether the next file is worth a try. */
import { RaftError } from '../../client/client.ts'

/** These error codes concern only one file, so the next upload may succeed. */
const REFUSALS = ['bad-request', 'unauthorised', 'quota', 'disk-full', 'compare-failed']

export interface Failure {
  readonly text: string
  readonly endsAll: boolean
}

export const CANCELLED: Failure = { text: 'Not stored: the upload was cancelled', endsAll: true }

export function failureOf(error: unknown): Failure {
  if (!(error instanceof RaftError))
    return { text: `Not stored: the browser cannot read the file (${error})`, endsAll: false }
  const { code, message, maybeApplied } = error
  if (maybeApplied)
    return { text: `Stored whole or not at all; check the folder: ${message}`, endsAll: true }
  if (code === 'aborted') return CANCELLED
  if (!REFUSALS.includes(code))
    return { text: `Not stored: the upload was interrupted (${message})`, endsAll: true }
  const why = code === 'compare-failed' ? 'a file of this name has appeared meanwhile' : message
  return { text: `Not stored: ${why}`, endsAll: false }
}
