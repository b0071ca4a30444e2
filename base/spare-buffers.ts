/**
 * Keeps a few large buffers for their next use. A buffer that waits for a disk outlives the young
 * generation, so a new one for each chunk would cause a full garbage collection every 32 chunks.
 */

/** A chunk of a file fits, with the header of its post. */
const SPARE_BYTES = 2 * 1024 * 1024 + 4096
const COUNT_MAX = 8

/** The garbage collector frees them when no transfer is under way. */
const spares: WeakRef<ArrayBuffer>[] = []

/** The buffer's content is arbitrary. */
export function takeBuffer(size: number): Buffer<ArrayBuffer> {
  if (size > SPARE_BYTES || size <= SPARE_BYTES / 2) return Buffer.allocUnsafe(size)
  return Buffer.from(spares.pop()?.deref() ?? Buffer.allocUnsafeSlow(SPARE_BYTES).buffer, 0, size)
}

/** Call it once for a result of `takeBuffer`, when nothing can read it any more. */
export function returnBuffer({ buffer }: Buffer): void {
  if (buffer.byteLength === SPARE_BYTES && spares.length < COUNT_MAX)
    spares.push(new WeakRef(buffer as ArrayBuffer))
}
