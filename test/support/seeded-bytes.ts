/** Pseudo-random input for tests, which is the same in each run with one `TEST_SEED`. */
import { createHash } from 'node:crypto'
import { SEED } from './seed.ts'

let calls = 0

/** Each call returns other bytes. */
export function seededBytes(length: number): Buffer {
  return createHash('shake128', { outputLength: length }).update(`${SEED} ${calls++}`).digest()
}
