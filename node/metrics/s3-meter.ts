/** Counts the requests to the S3 port (`--s3`). */

import { Histogram } from '../../base/pure/histogram.ts'
import type { Exposition } from './exposition.ts'

const METHODS = ['GET', 'HEAD', 'PUT', 'POST', 'DELETE', 'OPTIONS']

interface Exchange {
  readonly request: { readonly method?: string | undefined }
  readonly receivedBytes: number
  readonly sentBytes: number
}

export class S3Meter {
  readonly #requests = new Map<string, [{ method: string; status: number }, number]>()
  readonly #duration = new Histogram()
  #receivedBytes = 0
  #sentBytes = 0

  readonly count = (
    { request, receivedBytes, sentBytes }: Exchange,
    status: number,
    durationMs: number,
  ): void => {
    const method = METHODS.find((one) => one === request.method) ?? 'other'
    const sample = this.#requests.get(method + status) ?? [{ method, status }, 0]
    if (sample[1]++ === 0) this.#requests.set(method + status, sample)
    this.#duration.add(durationMs)
    this.#receivedBytes += receivedBytes
    this.#sentBytes += sentBytes
  }

  addTo(out: Exposition): void {
    out.counter('s3_requests_total', 'S3 requests, by method and status.', [
      ...this.#requests.values(),
    ])
    out.counter(
      's3_received_bytes_total',
      'Bytes of the bodies of S3 requests.',
      this.#receivedBytes,
    )
    out.counter('s3_sent_bytes_total', 'Bytes of the bodies of S3 answers.', this.#sentBytes)
    out.histogram(
      's3_request_duration_seconds',
      'From an S3 request to the end of its answer.',
      this.#duration,
    )
  }
}
