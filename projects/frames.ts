/**
 * Docker sends the output of a container in frames: a kind, three zeros, the length in four bytes,
 * and the bytes. `exec` uses them too, with two more kinds.
 */
export const KINDS = { request: 0, stdout: 1, stderr: 2, exit: 3, failure: 4 } as const
const HEAD_BYTES = 8

export function frame(kind: number, body: Uint8Array | string): Buffer {
  const bytes = Buffer.concat([Buffer.alloc(HEAD_BYTES), Buffer.from(body)])
  bytes.writeUInt8(kind)
  bytes.writeUInt32BE(bytes.length - HEAD_BYTES, 4)
  return bytes
}

/** A terminal's output has no frames, and counts as stdout. */
export async function* framesOf(
  source: AsyncIterable<Buffer>,
  isTerminal = false,
): AsyncGenerator<readonly [kind: number, body: Buffer]> {
  let rest: Buffer = Buffer.alloc(0)
  for await (const piece of source) {
    if (isTerminal) yield [KINDS.stdout, piece]
    else rest = Buffer.concat([rest, piece])
    while (rest.length >= HEAD_BYTES && rest.length >= HEAD_BYTES + rest.readUInt32BE(4)) {
      const end = HEAD_BYTES + rest.readUInt32BE(4)
      yield [rest.readUInt8(), rest.subarray(HEAD_BYTES, end)]
      rest = rest.subarray(end)
    }
  }
}
