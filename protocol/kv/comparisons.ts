/** The conditions of a transaction, with their encoding. Pure. */
import { type ByteReader, type ByteWriter, unknownCode } from '../bytes.ts'
import type { Part } from './keys.ts'

export const COMPARE_TARGETS = ['value', 'revision', 'createRevision', 'version', 'lease'] as const
export const RELATIONS = ['=', '!=', '<', '>'] as const

/**
 * Holds when `target relation operand` is true of the key, as in `version > 3`. The revisions,
 * version and lease of an absent key are 0, so `version = 0` means absent. Every comparison of the
 * value is false for an absent key, even `!=`.
 */
export type Comparison = {
  readonly key: Uint8Array
  readonly relation: (typeof RELATIONS)[number]
} & (
  | { readonly target: 'value'; readonly operand: Uint8Array }
  | {
      readonly target: Exclude<(typeof COMPARE_TARGETS)[number], 'value'>
      readonly operand: number
    }
)

export function partsOfComparison({ key, target, operand }: Comparison): Part[] {
  const parts: Part[] = [{ kind: 'key', bytes: key }]
  if (target === 'value') parts.push({ kind: 'value', bytes: operand })
  return parts
}

export function writeComparison(writer: ByteWriter, comparison: Comparison): void {
  const { key, target, relation } = comparison
  writer.u8(COMPARE_TARGETS.indexOf(target)).u8(RELATIONS.indexOf(relation)).bytes(key)
  if (comparison.target === 'value') writer.bytes(comparison.operand)
  else writer.u64(comparison.operand)
}

/** Skips what `readComparison` would read, without allocating views. */
export function skipComparison(reader: ByteReader): void {
  const target = COMPARE_TARGETS[reader.u8()]
  reader.u8()
  reader.skip(reader.u32())
  reader.skip(target === 'value' ? reader.u32() : 8)
}

export function readComparison(reader: ByteReader): Comparison {
  const target = COMPARE_TARGETS[reader.u8()]
  const relation = RELATIONS[reader.u8()]
  if (target === undefined || relation === undefined) throw unknownCode('comparison')
  const key = reader.bytes()
  if (target === 'value') return { key, target, relation, operand: reader.bytes() }
  return { key, target, relation, operand: reader.u64() }
}
