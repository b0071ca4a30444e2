/** Takes the light `Response` from @hono/node-server, and leaves the globals as they were. */
import { getRequestListener } from '@hono/node-server'

const natives = { Request: globalThis.Request, Response: globalThis.Response }
// The package publishes it only by replacing the global one.
getRequestListener(() => {})

/** Holds a body without making a stream of it, and has a plain object of headers written as it is. */
export const AdapterResponse = globalThis.Response
for (const [name, value] of Object.entries(natives)) {
  Object.defineProperty(globalThis, name, { value })
}
