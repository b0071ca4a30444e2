/**
 * Offers a snapshot to a backup, one batch of segments at a time (`StateRequests`). The client
 * learns their hashes, and asks only for those that its target lacks.
 */
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { integer, isObject, objectOf, oneOf, optional } from '../../base/pure/shapes.ts'
import { Semaphore } from '../../base/semaphore.ts'
import type { OpenFiles } from '../../node/gateway/ws/client-connection.ts'
import { featureLevelOf } from '../../node/members/feature-level.ts'
import type { Runtime } from '../../node/runtime/runtime.ts'
import type { StateRequests } from '../../protocol/admin/table.ts'
import { ID_DIGITS, isId } from '../../protocol/object-names.ts'
import { decodeMessage, encodeMessage } from '../../protocol/objects.ts'
import { type Cutting, refusalOfReader } from '../../protocol/points.ts'
import { clusterError, invalid, needsAdmin, ObjectError } from '../errors.ts'
import { type CutSegment, cutSegments, cuttingFor, UNIT_BYTES } from '../segments/cutter.ts'
import { encodeIndex, type Segment } from '../segments/segment-index.ts'
import { catchUp, inNativeForm } from './node-host.ts'
import { betweenEntries, streamState } from './state-stream.ts'

const isStateRequest = oneOf(['openState', 'nextSegments', 'readSegment'])
const isCutting = optional(objectOf({ unit: integer(UNIT_BYTES.min, UNIT_BYTES.max), seed: isId }))
const CUTTING_RULE = `an object with a "unit" of ${UNIT_BYTES.min} to ${UNIT_BYTES.max} and a "seed" of ${ID_DIGITS} hex digits`

interface DownloadParts {
  readonly runtime: Runtime
  readonly directory: string
  /**
   * Whether the state may be cloned. A hand-written state machine may assume that there is only one
   * clone at a time, and the node's own snapshots use that one.
   */
  readonly mayClone: boolean
}

interface Open {
  readonly cutting: Cutting
  readonly batches: AsyncIterator<CutSegment[], void>
  batch: (Segment & CutSegment)[]
  readonly close: () => void
}

/**
 * Adds the requests for the state to those for files. With a custom state machine there are no
 * files, and `openFiles` is undefined.
 */
export function withStateDownloads(
  parts: DownloadParts,
  openFiles: OpenFiles | undefined,
): OpenFiles {
  return (role, user, wasAdmin) => {
    const files = openFiles?.(role, user, wasAdmin)
    const download = new StateDownload(parts)
    const requireAdmin = (): void => {
      if (user === undefined ? role() === 'admin' : user.rank === 'root') return
      throw needsAdmin()
    }
    const request = async (message: Uint8Array): Promise<Uint8Array> => {
      const { head } = decodeMessage(message)
      if (!isObject(head) || !isStateRequest(head.type)) {
        if (files) return files.request(message)
        throw new ObjectError(
          'InvalidRequest',
          'files need the key-value store, but this cluster runs another state machine',
        )
      }
      requireAdmin()
      return download.run(head)
    }
    return {
      request: (message) => request(message).catch((error) => Promise.reject(inNativeForm(error))),
      close() {
        files?.close()
        download.close()
      },
    }
  }
}

class StateDownload {
  readonly #parts: DownloadParts
  readonly #order = new Semaphore(1)
  #open: Open | null = null

  constructor(parts: DownloadParts) {
    this.#parts = parts
  }

  /** Any failure ends the download, so that a broken stream cannot pass for a finished one. */
  run(request: Record<string, unknown>): Promise<Uint8Array> {
    return this.#order.run(() =>
      this.#answer(request).catch((error) => {
        this.#end()
        throw error
      }),
    )
  }

  close(): void {
    void this.#order.run(async () => this.#end())
  }

  async #answer(request: Record<string, unknown>): Promise<Uint8Array> {
    const { type, cutting, segment, readsLevel } = request
    if (type === 'openState') return encodeMessage(await this.#begin(cutting, readsLevel))
    const open = this.#open
    if (open === null)
      throw new ObjectError(
        'ServiceUnavailable',
        'the download of the state has ended, after a failure or a lost connection; begin it again',
      )
    if (type === 'nextSegments') {
      const { value } = await open.batches.next()
      open.batch = (value ?? []).map((one) => ({ ...one, id: randomId() }))
      return encodeMessage(null, encodeIndex({ cutting: open.cutting, segments: open.batch }))
    }
    const found = open.batch.find(({ id }) => id === segment)
    if (found === undefined) throw invalid('"segment"', 'an id from the last batch', segment)
    return encodeMessage(null, found.content)
  }

  async #begin(before: unknown, readsLevel: unknown): Promise<StateRequests['openState'][1]> {
    if (!isCutting(before)) throw invalid('"cutting"', CUTTING_RULE, before)
    this.#end()
    const { runtime, mayClone } = this.#parts
    if (!mayClone) return null
    await catchUp(runtime)
    const { clusterId, index, estimatedBytes, spans, close } = await betweenEntries(runtime, () => {
      const refusal = refusalOfReader(
        readsLevel,
        featureLevelOf(runtime.replica?.committed ?? null),
      )
      if (refusal !== null) throw clusterError(refusal)
      return streamState({ ...this.#parts, sleep }, 'backup')
    })
    const cutting = cuttingFor(estimatedBytes, before, randomId())
    this.#open = { cutting, batches: cutSegments(spans, cutting), batch: [], close }
    return { clusterId, index, cutting }
  }

  #end(): void {
    this.#open?.close()
    this.#open = null
  }
}

function randomId(): string {
  return randomBytes(ID_DIGITS / 2).toString('hex')
}
