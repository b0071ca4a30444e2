/**
 * The production node uses Node's global Buffer, so this file installs the `buffer` package as that
 * global. main.tsx imports it before the node.
 */
import { Buffer } from 'buffer/index.js'

// Recovery of the write-ahead log passes a plain Uint8Array to `indexOf`. Node accepts one and the
// package does not, so it is converted.
const { indexOf } = Buffer.prototype
Buffer.prototype.indexOf = function (value, ...rest) {
  return indexOf.call(this, value instanceof Uint8Array ? Buffer.from(value) : value, ...rest)
}

Object.assign(globalThis, { Buffer })
