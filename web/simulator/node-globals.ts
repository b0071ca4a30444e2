/** The production node uses Node's global Buffer. main.tsx imports this file before the node. */
import { Buffer } from 'buffer/index.js'

// Recovery searches the log for a plain Uint8Array. Node accepts one, and this package does not.
const { indexOf } = Buffer.prototype
Buffer.prototype.indexOf = function (value, ...rest) {
  return indexOf.call(this, value instanceof Uint8Array ? Buffer.from(value) : value, ...rest)
}

Object.assign(globalThis, { Buffer })
