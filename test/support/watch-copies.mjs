/**
 * Reports the bytes that JavaScript copies between byte arrays. It cannot see copies in native code
 * or in the kernel. It is JavaScript, because bench/ loads it into built nodes.
 */

/** Smaller copies are reported without their call site, because a stack trace is slow. */
const TRACED_BYTES_MIN = 1024
const TYPED_ARRAY = Object.getPrototypeOf(Uint8Array.prototype)
const sizeOf = (source) => (ArrayBuffer.isView(source) ? source.byteLength : 0)
const sizeOfSource = (_, source) => sizeOf(source)

export function watchCopies(copied) {
  let isCopying = false
  const report = (bytes, wrapper) => {
    const trace = { stack: '' }
    if (bytes >= TRACED_BYTES_MIN) Error.captureStackTrace(trace, wrapper)
    copied(bytes, trace.stack.split('\n').slice(1, 4))
  }
  const wrap = (owner, name, bytesOf) => {
    const original = owner[name]
    owner[name] = function wrapper(...args) {
      // One of these functions may call another.
      if (isCopying) return original.apply(this, args)
      isCopying = true
      try {
        const result = original.apply(this, args)
        report(bytesOf(result, ...args), wrapper)
        return result
      } finally {
        isCopying = false
      }
    }
  }
  wrap(TYPED_ARRAY, 'set', sizeOfSource)
  wrap(TYPED_ARRAY, 'slice', sizeOf)
  wrap(TYPED_ARRAY, 'copyWithin', (array, _, start, end) => sizeOf(array.subarray(start, end)))
  wrap(TYPED_ARRAY.constructor, 'from', sizeOfSource)
  wrap(ArrayBuffer.prototype, 'slice', (copy) => copy.byteLength)
  wrap(Buffer, 'from', sizeOfSource)
  wrap(Buffer, 'concat', sizeOf)
  wrap(Buffer.prototype, 'copy', (bytes) => bytes)
  const construct = (target, args, newTarget) => {
    report(sizeOf(args[0]), construct)
    return Reflect.construct(target, args, newTarget === Uint8Array ? target : newTarget)
  }
  globalThis.Uint8Array = new Proxy(Uint8Array, { construct })
}
