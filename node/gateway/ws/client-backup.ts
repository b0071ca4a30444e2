/**
 * The backup that a client pulls part by part over its connection. A client has one at a time, and
 * it ends with the connection.
 */
import { refusalOfReader } from '../../../protocol/points.ts'
import type { ErrorBody } from '../../../protocol/protocol.ts'
import type { Backup, Service } from '../../service.ts'
import { BACKUP_PART_BYTES } from '../limits.ts'
import { errorBody } from '../requests/refusal.ts'

export class ClientBackup {
  readonly #service: Service
  #open: Backup | null = null
  #cancel = (): void => {}
  /** Answers the `open` that still waits for its snapshot. */
  #waiting: ((refusal: ErrorBody) => void) | null = null
  #ended = false
  #isReading = false

  constructor(service: Service) {
    this.#service = service
  }

  /**
   * Opens a new backup. The previous backup is closed, and an earlier `open` that still waits for
   * its snapshot gets an error. `readsLevel` is the highest feature level that the client reads. A
   * client that only copies the bytes names none, and asks for the assets too.
   */
  open(answer: (info: Backup['info'] | ErrorBody) => void, args?: unknown): void {
    const { readsLevel = null, withAssets } = (args ?? {}) as Record<string, unknown>
    this.#release()
    this.#waiting?.(
      errorBody(
        'bad-request',
        'a connection has one backup at a time, and a later request has replaced this one',
      ),
    )
    this.#waiting = answer
    this.#cancel = this.#service.backup((made) => {
      this.#waiting = null
      if ('code' in made) return answer(made)
      if (this.#ended) return made.close()
      // The level never falls, so the snapshot's is at most the present one.
      const refusal =
        readsLevel === null
          ? null
          : refusalOfReader(readsLevel, this.#service.status().featureLevel)
      if (refusal !== null) {
        made.close()
        return answer(refusal)
      }
      this.#open = made
      answer(made.info)
    }, withAssets !== true)
  }

  /**
   * Reads the part at `offset`, one read at a time. An empty part marks the end, and closes the
   * backup.
   */
  read(offset: unknown, answer: (part: Uint8Array | ErrorBody) => void): void {
    const open = this.#open
    if (open === null) {
      return answer(
        errorBody(
          'bad-request',
          'no snapshot is open on this connection: start the download again',
        ),
      )
    }
    if (this.#isReading)
      return answer(
        errorBody(
          'overloaded',
          'wait for the previous part of the snapshot before asking for the next',
        ),
      )
    const { sizeBytes } = open.info
    if (!Number.isSafeInteger(offset) || (offset as number) < 0 || (offset as number) > sizeBytes) {
      return answer(
        errorBody(
          'bad-request',
          `"offset" must be an integer from 0 to ${sizeBytes}, the size of the snapshot`,
        ),
      )
    }
    const length = Math.min(BACKUP_PART_BYTES, sizeBytes - (offset as number))
    if (length === 0) {
      this.#release()
      return answer(new Uint8Array())
    }
    this.#isReading = true
    open.read(offset as number, length, (bytes) => {
      this.#isReading = false
      answer(
        bytes ??
          errorBody('internal', 'the snapshot cannot be read any more: start the download again'),
      )
    })
  }

  close(): void {
    this.#ended = true
    this.#release()
  }

  #release(): void {
    this.#cancel()
    this.#cancel = () => {}
    this.#open?.close()
    this.#open = null
  }
}
