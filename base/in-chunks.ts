/**
 * Cuts a stream of bytes into chunks of `chunkBytes`. Only the last may be shorter, and none is
 * empty.
 */
export async function* inChunks(
  source: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  chunkBytes: number,
  allocate: (size: number) => Buffer<ArrayBuffer> = Buffer.allocUnsafe,
): AsyncGenerator<Buffer> {
  if (!Number.isInteger(chunkBytes) || chunkBytes < 1)
    throw new RangeError(
      `the size of a chunk must be an integer of at least 1, but is ${chunkBytes}`,
    )
  // The pieces are copied at once, because keeping many tiny ones would waste memory. The first
  // buffer grows in steps, because V8 schedules garbage collection by the allocated size of
  // buffers, used or not.
  let chunk = Buffer.allocUnsafe(Math.min(chunkBytes, 64 * 1024))
  let length = 0
  for await (const piece of source) {
    for (let at = 0; at < piece.length;) {
      if (length === chunk.length) {
        const larger = allocate(Math.min(chunkBytes, 4 * length || chunkBytes))
        larger.set(chunk)
        chunk = larger
      }
      const taken = piece.subarray(at, at + chunk.length - length)
      chunk.set(taken, length)
      at += taken.length
      length += taken.length
      if (length < chunkBytes) continue
      yield chunk
      chunk = Buffer.alloc(0)
      length = 0
    }
  }
  if (length > 0) yield chunk.subarray(0, length)
}
