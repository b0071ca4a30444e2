/**
 * Restores a volume from a *source*, which is a restore point or a backup. The undo becomes the
 * volume's primary, which stops the program. It brings back the files that are missing, and writes
 * the source's log under new keys. One transaction then replaces the base and removes the present
 * log, so an undo that is interrupted has changed nothing that counts.
 */

import { randomUUID } from 'node:crypto'
import { CommandError } from '../../base/command-error.ts'
import { advice, onCluster, type Text } from '../../base/pure/advice.ts'
import type { Client } from '../../client/client.ts'
import { KEYS } from '../../node/state/catalog/records.ts'
import { rangeOf } from '../../protocol/kv/keys.ts'
import { type Step, toBytes } from '../../protocol/kv/transaction.ts'
import type { CheckedPage } from '../../protocol/objects.ts'
import { type BaseRecord, decodeBase } from '../../protocol/volume-records.ts'
import { volumeBucketOf, volumeKeysOf } from '../../protocol/volumes.ts'
import { holding } from '../../volumes/handover.ts'
import {
  decodeEntry,
  encodeEntry,
  type LogEntry,
  requireFormat,
  VolumeStore,
} from '../../volumes/store.ts'
import type { Term } from '../../volumes/term.ts'
import type { Pass } from './differences.ts'
import { renewVersions, restoreFiles } from './files.ts'
import { insist } from './requests.ts'
import type { Source } from './sources.ts'

const BATCH = { keys: 50, bytes: 256 * 1024 }

export class VolumeUndo {
  /** What the user should know before agreeing. */
  readonly notes: Text[]
  /** Whether the last transaction may have been applied. */
  mayHaveChanged = false
  readonly #store: VolumeStore
  readonly #from: string
  /** The names of the source's files. */
  readonly #files = new Set<string>()
  readonly #old: { readonly base: BaseRecord; readonly log: readonly LogEntry[] }

  private constructor(store: VolumeStore, from: string, base: BaseRecord, log: LogEntry[]) {
    const { name } = store
    this.#store = store
    this.#from = from
    this.#old = { base, log }
    this.notes = [
      from === name
        ? `All files of ${name} go back to that time. If its program runs, it is stopped, and started again.`
        : advice`${name} becomes a new volume with the files that ${from} had. See them with: ${onCluster(`volumes copy ${name} ./${name}`)}`,
    ]
  }

  static async of(client: Client, source: Source, from: string, to: string): Promise<VolumeUndo> {
    const value = await source.state.value('keys', volumeKeysOf(from).base)
    const base = value && decodeBase(value)
    if (base === null)
      throw new CommandError('not-found', `${source.noun} ${source.id} has no volume ${from}`)
    requireFormat(from, base)
    const log: LogEntry[] = []
    for await (const item of source.state.items('keys', volumeKeysOf(from, base.generation).log))
      log.push(decodeEntry(item))
    const undo = new VolumeUndo(new VolumeStore(client, to), from, base, log)
    if ((await undo.#present(client.closed)) === null)
      await undo.#store.requireFreeKeys(client.closed, from === to)
    return undo
  }

  /** Brings back the files. The next base of the primary removes those that it does not need. */
  async pass(pass: Pass): Promise<void> {
    const from = { bucket: volumeBucketOf(this.#from), key: '' }
    const to = { bucket: this.#store.bucket, key: '' }
    pass.tally.isOpaque = true
    const prefix = KEYS.object(from.bucket, '')
    const only = this.#files
    for await (const { key } of pass.source.state.items('catalog', prefix))
      only.add(Buffer.from(key).toString('utf8', prefix.length))
    // A former primary's removal of files may still be under way.
    if (pass.planned) await renewVersions(pass, to.bucket, only)
    await restoreFiles(pass, from, to, {
      only,
      isInternal: () => true,
      note: (kind, key) => pass.tally.note(kind, key, false),
    })
    // Checking already in the plan spares a running program the stop.
    const hasBucket = pass.tally.counts.same > 0
    if (!pass.planned && pass.source.noun === 'point' && hasBucket) await this.#requireReadable()
  }

  /** A restore point shares its chunks with the present, so it may lack those that are lost. */
  async #requireReadable(): Promise<void> {
    const { client, bucket } = this.#store
    for (let after: string | null = ''; after !== null;) {
      const page: CheckedPage = await insist(client, 'check', { bucket, after })
      const lost = page.damaged.find(({ key }) => this.#files.has(key))
      after = page.next
      if (lost === undefined) continue
      throw new CommandError(
        'bad-file',
        `this undo needs the file ${bucket}/${lost.key}, but no member in reach has it. Nothing was changed`,
        'Start the members that are down, or choose another point or backup, with --at and --from',
      )
    }
  }

  /** `secure` takes the restore point from which this undo can be undone. */
  run(
    warn: (line: string) => void,
    secure: () => Promise<void>,
    write: (signal: AbortSignal) => Promise<void>,
  ): Promise<void> {
    return holding(this.#store, warn, async (term) => {
      const present = await this.#present(term.ended)
      // The program has stopped, so the restore point has its last answered write.
      await secure()
      if (present === null) await this.#store.requireFreeBucket(term.ended)
      await write(term.ended)
      await this.#requireReadable()
      await this.#replaceKeys(term, present)
    })
  }

  async #present(signal: AbortSignal): Promise<BaseRecord | null> {
    const { name } = this.#store
    const present = await this.#store.base(signal)
    if (present === null || name === this.#from) return present
    throw new CommandError('not-empty', `a copy needs a free name, but the volume ${name} exists`)
  }

  async #replaceKeys(term: Term, present: BaseRecord | null): Promise<void> {
    const { base, log } = this.#old
    const store = this.#store.at(term.number)
    let steps: Step[] = []
    let bytes = 0
    for (const entry of log) {
      const value = encodeEntry(entry)
      steps.push(['put', store.logKey(entry.sequence), value])
      bytes += value.length
      if (steps.length < BATCH.keys && bytes < BATCH.bytes) continue
      await term.commit(steps)
      steps = []
      bytes = 0
    }
    // The machines' folders stay valid if the volume keeps its id.
    const volumeId = present?.volumeId ?? (store.name === this.#from ? base.volumeId : randomUUID())
    // The machines' lines stay valid too. A copy takes the settings of its first `run`.
    const { settings } = present ?? (store.name === this.#from ? base : {})
    const own = rangeOf(toBytes(store.keys.log))
    this.mayHaveChanged = true
    await term.commit([
      ...steps,
      [
        'put',
        store.keys.base,
        JSON.stringify({ ...base, volumeId, settings, generation: term.number }),
      ],
      ['deleteRange', { from: store.allLogs.from, to: own.from }],
      ['deleteRange', { from: own.to as Uint8Array, to: store.allLogs.to }],
    ])
  }
}
