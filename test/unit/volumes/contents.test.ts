/** A file of the local copy against a buffer, with short writes and with damage on the disk. */
import fs from 'node:fs'
import * as fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Contents, DamagedCopy } from '../../../volumes/copy/contents.ts'
import { holds } from '../../fuzz/runs.ts'
import { seededBytes } from '../../support/seeded-bytes.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'

const BLOCK_BYTES = 16 * 1024
const NOISE = seededBytes(8 * BLOCK_BYTES)
const FOLDER = temporaryDirectory()
const PATH = `${FOLDER}/2`

/** Most numbers are at the border of a block, or next to it. */
const position = fc
  .tuple(fc.nat(4), fc.oneof(fc.constantFrom(0, 0, 0, 1, -1), fc.nat(BLOCK_BYTES)))
  .map(([block, more]) => Math.max(0, block * BLOCK_BYTES + more))
const stepsOf = (...types: string[]) =>
  fc.array(
    fc.record({
      type: fc.constantFrom(...types),
      at: position,
      length: position.map((length) => Math.max(1, length)),
      /** The disk takes only this many bytes of the first call. */
      room: fc.option(
        position.map((room) => Math.max(1, room)),
        { freq: 2 },
      ),
      /** Where the bytes begin in NOISE. Null stands for zeros. */
      from: fc.option(fc.nat(BLOCK_BYTES)),
    }),
    { maxLength: 20, size: 'max' },
  )
type Step = ReturnType<typeof stepsOf> extends fc.Arbitrary<(infer One)[]> ? One : never

function withRoom<T>(room: number | null, work: () => T): T {
  const { writeSync } = fs
  const short = (file: number, bytes: Buffer, from: number, length: number, at: number): number => {
    fs.writeSync = writeSync
    return writeSync(file, bytes, from, Math.min(length, room ?? length), at)
  }
  fs.writeSync = short as typeof writeSync
  try {
    return work()
  } finally {
    fs.writeSync = writeSync
  }
}

class ModelledFile {
  contents = new Contents(FOLDER)
  bytes = Buffer.alloc(0)
  /** Whether a call may report damage. */
  isSuspect = false

  get file(): { id: number; size: number } {
    return { id: 2, size: this.bytes.length }
  }

  apply({ type, at, length, room, from }: Step): void {
    const { contents, file } = this
    if (type === 'read') this.check(at, length)
    else if (type === 'restart') this.#restart(at)
    else if (type === 'flip') this.#flip(at)
    else if (type === 'resize') {
      contents.resize(file, at)
      this.bytes = Buffer.concat([this.bytes, Buffer.alloc(at)], at)
    } else {
      const given = from === null ? Buffer.alloc(length) : NOISE.subarray(from, from + length)
      const taken = Math.min(length, room ?? length)
      this.isSuspect ||= this.#cutsOldBlock({ at, length, taken })
      const method = type === 'write' ? 'write' : 'writeAll'
      const count = withRoom(room, () => contents[method](file, at, given)) ?? length
      assert.is(count, type === 'write' ? taken : length)
      this.bytes = Buffer.concat([this.bytes, Buffer.alloc(1)], Math.max(file.size, at + count))
      given.copy(this.bytes, at, 0, count)
    }
  }

  check(at: number, length: number): void {
    const found = this.contents.read(this.file, at, length)
    assert.ok(found.equals(this.bytes.subarray(at, at + length)), `the bytes from ${at} differ`)
  }

  /**
   * Whether a write ends early in a block that it was to replace, before old data of that block.
   */
  #cutsOldBlock({ at, length, taken }: Record<'at' | 'length' | 'taken', number>): boolean {
    const end = at + taken
    const start = end - (end % BLOCK_BYTES)
    const isReplaced = start >= at && start < end && start + BLOCK_BYTES <= at + length
    const old = this.bytes.subarray(start, start + BLOCK_BYTES)
    return isReplaced && end < this.bytes.length && old.some((byte) => byte !== 0)
  }

  #flip(near: number): void {
    if (this.bytes.length === 0) return
    const disk = fs.readFileSync(PATH)
    const at = near % disk.length
    fs.writeFileSync(PATH, disk.fill(disk.readUInt8(at) ^ 0x10, at, at + 1))
    this.isSuspect = true
  }

  /** A new process gives the file a size, and accepts what it holds, as a restore does. */
  #restart(size: number): void {
    this.contents.close()
    this.contents = new Contents(FOLDER)
    const isKept = this.contents.mayHave({ id: 2, size })
    this.bytes = Buffer.concat([isKept ? this.bytes : Buffer.alloc(0), Buffer.alloc(size)], size)
    for (let at = 0; isKept && at < size; at += 2 * BLOCK_BYTES) {
      const found = this.contents.learn(this.file, at, Buffer.alloc(2 * BLOCK_BYTES, 1))
      const rest = Buffer.concat([this.bytes.subarray(at)], found.length)
      assert.ok(found.equals(rest), `the bytes that were learned from ${at} differ`)
    }
    this.contents.adopt({ id: 2, size }, isKept)
    this.isSuspect = false
  }
}

/** Each call must give the model's result, or report damage that there may be. */
function run(steps: readonly Step[]): void {
  const model = new ModelledFile()
  const succeeds = (call: () => void): boolean => {
    try {
      call()
      return true
    } catch (error) {
      if (error instanceof DamagedCopy && model.isSuspect) return false
      throw error
    }
  }
  try {
    // After a report the copy is not used any more.
    if (!steps.every((step) => succeeds(() => model.apply(step)))) return
    for (let at = 0; at < model.bytes.length; at += BLOCK_BYTES)
      succeeds(() => model.check(at, BLOCK_BYTES))
  } finally {
    model.contents.remove(2)
  }
}

test('a file holds what was written to it, also after short writes and restarts', async () => {
  await holds(fc.property(stepsOf('write', 'writeAll', 'resize', 'read', 'restart'), run), 1000)
})

test('a flipped byte is never returned, whatever is written or truncated around it', async () => {
  await holds(fc.property(stepsOf('write', 'write', 'writeAll', 'resize', 'flip'), run), 1500)
})

test('a short write does not give the damaged rest of its block a valid checksum', () => {
  const model = new ModelledFile()
  const write = { type: 'write', at: 0, length: BLOCK_BYTES, room: null, from: 0 }
  for (const step of [write, { ...write, type: 'flip', at: 9000 }, { ...write, room: 4096 }])
    model.apply(step)
  const isDamage = (error: unknown): boolean => error instanceof DamagedCopy
  assert.throws(() => model.contents.read(model.file, 9000, 1), isDamage)
  model.contents.remove(2)
})

test.run()
