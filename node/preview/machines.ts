/**
 * Feeds snapshot records and operations of the preview, the version before the first release, to a
 * state machine of this version. The preview did not record which machine a cluster ran, so data
 * counts as the key-value store's when all of it can be read as such. The module does no I/O.
 */
import { ByteReader, ByteWriter, MalformedError } from '../../protocol/bytes.ts'
import {
  type Condition,
  encodeKvOperation,
  type KvOperation,
  writeItem,
} from '../../protocol/protocol.ts'
import { HISTORY_BYTES_MAX } from '../state/kv/history/history.ts'
import { KvMachine } from '../state/kv/kv.ts'
import { Leases } from '../state/kv/leases.ts'
import type { Restorer, StateMachine } from '../state/machine.ts'

/**
 * Imports into one kind of state machine. A method throws when that machine cannot read the data.
 */
export interface MachineImport {
  readonly empty: StateMachine
  /** Returns a Restorer that accepts the records of the preview's snapshot. */
  restorer(): Restorer
  /**
   * Applies an operation of the preview. Returns the length that its result had there, which counts
   * against a limit on stored replies.
   */
  apply(machine: StateMachine, operation: Uint8Array, index: number): number
}

/**
 * Imports into an application's own machine, which gets records and operations untranslated. As in
 * the preview, `apply` also gets the log index.
 */
export function importOwn(empty: StateMachine): MachineImport {
  type WithIndex = { apply(operation: Uint8Array, meta: { readonly index: number }): Uint8Array }
  return {
    empty,
    restorer: () => empty.restorer(),
    apply: (machine: WithIndex, operation, index) => machine.apply(operation, { index }).length,
  }
}

const RESULT_BYTES = 1 + 8 + 1
const OPERATION = { put: 1, delete: 2 } as const
const CONDITIONS = ['none', 'value', 'revision', 'absent', 'exists'] as const
/**
 * The first byte of a snapshot record: OLD in the preview, NEW in this version (KvMachine.pieces).
 */
const OLD = { items: 0, end: 1 } as const
const NEW = { leases: 0, items: 2, end: 3 } as const

/**
 * Imports into the key-value store. Every key keeps its revision, which in the preview is the log
 * index of its last write.
 */
export function importKeys(): MachineImport {
  return {
    empty: new KvMachine(),
    restorer: restoreKeys,
    apply(machine: KvMachine, operation, index) {
      const translated = encodeKvOperation(decodeOperation(operation))
      if (machine.revision < index - 1) machine.skip(index - 1 - machine.revision)
      machine.apply(translated)
      return RESULT_BYTES
    },
  }
}

/**
 * Decodes a put or a delete, the only operations in the preview's log: u8 type, u8 condition and
 * its operand, key as bytes, and a put's value.
 */
function decodeOperation(bytes: Uint8Array): KvOperation {
  const reader = new ByteReader(bytes)
  const type = reader.u8()
  const condition = readCondition(reader)
  const key = reader.bytes()
  if (key.length === 0) throw new MalformedError("an operation in the preview's log has no key")
  if (type === OPERATION.put) return { type: 'put', key, value: reader.rest(), condition }
  if (type !== OPERATION.delete)
    throw new MalformedError(
      `the preview's log is damaged, or belongs to another state machine: unknown operation ${type}`,
    )
  reader.end()
  return { type: 'delete', key, condition }
}

function readCondition(reader: ByteReader): Condition {
  const type = CONDITIONS[reader.u8()]
  if (type === undefined)
    throw new MalformedError(
      "the preview's log is damaged, or belongs to another state machine: unknown condition",
    )
  if (type === 'value') return { type, value: reader.bytes() }
  return type === 'revision' ? { type, revision: reader.u64() } : { type }
}

/**
 * Translates a snapshot record by record, so that the state is in memory once. KvMachine's restorer
 * checks order and count. The preview's records:
 *   u8 0, then items: u64 revision, key as bytes, value as bytes
 *   u8 1, u64 number of items
 */
function restoreKeys(): Restorer {
  const restorer = new KvMachine().restorer()
  restorer.write(new ByteWriter().u8(NEW.leases).raw(new Leases().encode()).finish())
  let lastRevision = 0
  const write = (record: Uint8Array): void => {
    const reader = new ByteReader(record)
    const type = reader.u8()
    const writer = new ByteWriter(record.length)
    if (type === OLD.items) {
      writer.u8(NEW.items)
      while (reader.remaining > 0) {
        const revision = reader.u64()
        const key = reader.bytes()
        const value = reader.bytes()
        const unknown = { createRevision: revision, version: 1, lease: 0, mediaType: '' }
        writeItem(writer, { key, value, revision, ...unknown })
        lastRevision = Math.max(lastRevision, revision)
      }
    } else if (type === OLD.end) {
      writer.u8(NEW.end).u64(reader.u64()).u64(lastRevision)
      writer.u64(HISTORY_BYTES_MAX).u64(lastRevision + 1)
      reader.end()
    } else
      throw new MalformedError(
        `the preview's snapshot is damaged, or belongs to another state machine: unknown record ${type}`,
      )
    restorer.write(writer.finish())
  }
  return { write, finish: restorer.finish }
}
