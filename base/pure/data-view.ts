/** Creates a DataView of exactly the bytes of an array, which may be a part of a larger buffer. */

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}
