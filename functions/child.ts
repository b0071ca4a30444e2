/**
 * The program that runs one function, in a process of its own (function-process.ts). It emulates
 * workerd, Cloudflare's Workers runtime.
 */

import { allowBuiltIns } from './built-in/built-ins.ts'
import { ExecutionContext, runEvent, workersModule } from './built-in/context.ts'
import { acceptListeners, entrypointOf } from './built-in/entrypoint.ts'
import { envOf } from './built-in/env.ts'
import { guardFilesOnDeno, guardFilesOnNode } from './built-in/file-guards.ts'
import { installGlobals } from './built-in/globals.ts'
import { httpHandlers } from './built-in/http.ts'
import { type Exports, linked } from './built-in/load.ts'
import { logError } from './built-in/log-error.ts'
import { guardNetwork } from './built-in/network-guards.ts'
import { guardOutbound } from './built-in/outbound-guard.ts'
import { connect } from './built-in/sockets.ts'
import { mapStacks, reasonOf } from './built-in/stacks.ts'
import { failToStart, type Handlers, linkToHost, serve } from './host-link.ts'
import type { StartMessage } from './messages.ts'

// An uncaught error in one request must not end the process, and with it all other requests.
process.on('uncaughtException', (error) => logError(error, 'Uncaught'))
process.on('unhandledRejection', (error) => logError(error, 'Uncaught (in promise)'))

linkToHost()
  .then(load)
  .then(serve, (error) => failToStart(reasonOf(error)))

async function load(start: StartMessage): Promise<Handlers> {
  mapStacks(start.sourceMap)
  if (!('Bun' in globalThis)) await guardOutbound(start)
  if (start.isDrill) guardNetwork(start.urls)
  installGlobals(start.bindings)
  confine()
  const { env, route } = await envOf(start)
  const module = await linked(start.code, {
    'cloudflare:workers': workersModule(env),
    'cloudflare:sockets': { connect },
  })
  acceptListeners('default' in module.namespace ? {} : env)
  await module.evaluate()
  const { exports, call } = entrypointOf((module.namespace as Exports).default, env)
  const app = (request: Request): Response | Promise<Response> =>
    exports.includes('fetch')
      ? (call('fetch', request, new ExecutionContext()) as Response)
      : new Response('this function answers no requests\n', { status: 404 })
  return {
    exports,
    ...httpHandlers(route === null ? app : (request) => route(request, () => app(request))),
    event: ({ event, about }) => {
      // A scheduled run is never retried, so `noRetry` has nothing to do.
      const given = event === 'scheduled' ? { ...about, noRetry() {} } : about
      return runEvent((ctx) => call(event, given, ctx))
    },
  }
}

/**
 * Closes the gaps in the permissions that child-command.ts sets. On Bun a function runs unconfined.
 */
function confine(): void {
  if ('Bun' in globalThis) return
  if ('Deno' in globalThis) return guardFilesOnDeno()
  guardFilesOnNode()
  allowBuiltIns()
}
