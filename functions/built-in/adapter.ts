/** Takes the lightweight `Response` from @hono/node-server, and leaves the globals as they were. */
import { getRequestListener } from '@hono/node-server'

const natives = { Request: globalThis.Request, Response: globalThis.Response }
// The package does not export the class. This call installs it as the global `Response`.
getRequestListener(() => {})

/**
 * A `Response` that holds its body without creating a stream, and whose plain header object is
 * written unchanged.
 */
export const AdapterResponse = globalThis.Response
for (const [name, value] of Object.entries(natives)) {
  Object.defineProperty(globalThis, name, { value })
}
