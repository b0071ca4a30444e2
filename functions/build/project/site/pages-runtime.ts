/**
 * Runs the handlers of a Pages project's `functions` folder. It is bundled into the deployed code,
 * and so imports nothing.
 */

type Params = Record<string, string | string[]>
type Handler = (context: object) => unknown

export interface Route {
  /** It is empty for all methods. */
  readonly method: string
  readonly isMiddleware: boolean
  /** The source of a regular expression, with one group for each of `params`. */
  readonly pattern: string
  readonly params: readonly { readonly name: string; readonly isList: boolean }[]
}

interface Step {
  readonly handler: Handler
  readonly params: Params
  readonly functionPath: string
}

interface Env {
  readonly ASSETS: { fetch(request: Request): Promise<Response> }
}

interface Execution {
  waitUntil(work: Promise<unknown>): void
}

const WITHOUT_BODY = [101, 204, 205, 304]

/** Returns the Worker. `routes` must have the most specific route first. */
export function pagesWorker(routes: readonly [Route, Handler | Handler[]][]): object {
  const compiled = routes.map(([route, exported]) => {
    return { ...route, handlers: [exported].flat(), regex: new RegExp(route.pattern, 'i') }
  })
  const middleware = compiled.filter((one) => one.isMiddleware).reverse()
  const ordered = [...middleware, ...compiled.filter((one) => !one.isMiddleware)]
  function* stepsFor({ url, method }: Request): Generator<Step, undefined> {
    const { pathname } = new URL(url)
    for (const route of ordered) {
      const found = ['', method].includes(route.method) ? route.regex.exec(pathname) : null
      if (found === null) continue
      const params: Params = Object.create(null)
      for (const [at, { name, isList }] of route.params.entries()) {
        const text = found[at + 1]
        if (text !== undefined) params[name] = isList ? text.split('/') : text
      }
      for (const handler of route.handlers) yield { handler, params, functionPath: found[0] }
      if (!route.isMiddleware) return
    }
  }
  return {
    fetch: (request: Request, env: Env, execution: Execution) =>
      run(stepsFor(request), request, env, execution),
  }
}

function run(
  steps: Iterator<Step, undefined>,
  original: Request,
  env: Env,
  execution: Execution,
): Promise<Response> {
  let request = original
  let shared: object = {}
  let passesThrough = false
  const { ASSETS } = env
  const asset = async (): Promise<Response> => editable(await ASSETS.fetch(request))
  const next = async (input?: Request | string, init?: RequestInit): Promise<Response> => {
    if (input !== undefined) {
      request = new Request(typeof input === 'string' ? new URL(input, request.url) : input, init)
    }
    const step = steps.next().value
    if (step === undefined) return asset()
    const { handler, ...place } = step
    const answer = await handler({
      ...place,
      env,
      next,
      // Each handler may read the body and change the headers.
      request: new Request(request.clone()),
      get data(): object {
        return shared
      },
      set data(value: object) {
        if (Object(value) !== value)
          throw new TypeError(`context.data must be an object, but is ${value}`)
        shared = value
      },
      waitUntil: (work: Promise<unknown>) => execution.waitUntil(work),
      passThroughOnException(): void {
        passesThrough = true
      },
    })
    if (answer instanceof Response) return editable(answer)
    throw new TypeError(
      `the handler of ${place.functionPath} must return a Response, but returned ${typeof answer}`,
    )
  }
  return next().catch((error) => {
    if (!passesThrough) throw error
    console.error(error)
    return asset()
  })
}

/**
 * Middleware sets headers on what `next` returns, but those of a fetched response are immutable.
 */
function editable(response: Response): Response {
  return new Response(WITHOUT_BODY.includes(response.status) ? null : response.body, response)
}
