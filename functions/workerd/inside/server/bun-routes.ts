/** The `routes` of `Bun.serve`. */
import { unescape as decode } from 'node:querystring'
import { fileRoute } from './bun-files.ts'

export type RouteHandler = (request: Request, server: unknown) => unknown

interface Route {
  readonly segments: readonly string[]
  /**
   * The sort key. It has a digit for each segment, so that a literal name sorts before a parameter,
   * and that before a wildcard.
   */
  readonly rank: string
  /** The key `*` stands for any method. A null handler leaves the request to `fetch`. */
  readonly methods: ReadonlyMap<string, RouteHandler | null>
}

/** A Response can be read only once, but may serve several routes and outlast a `reload`. */
const BODIES = new WeakMap<Response, Promise<ArrayBuffer>>()

export class Routes {
  readonly #all: readonly Route[]

  constructor(table: object = {}) {
    // The `routes` of a Hono app are a list for its own use.
    const entries = Array.isArray(table) ? [] : Object.entries(table)
    // An imported page brings its scripts and styles (functions/build/servers/bun-pages.ts).
    const parts = entries.flatMap(([, value]) => Object.entries(value?.parts ?? {}))
    this.#all = [...entries, ...parts].map(routeOf).sort((a, b) => a.rank.localeCompare(b.rank))
  }

  /** Returns the handler, and gives the request its `params`. */
  find(request: Request): RouteHandler | null {
    const parts = new URL(request.url).pathname.split('/')
    const { method } = request
    for (const { segments, methods } of this.#all) {
      const key = [method, method === 'HEAD' ? 'GET' : '*', '*'].find((one) => methods.has(one))
      const params = paramsOf(segments, parts)
      if (key === undefined || params === null) continue
      Object.assign(request, { params })
      return methods.get(key) ?? null
    }
    return null
  }
}

function routeOf([path, value]: [string, unknown]): Route {
  const segments = path.split('/')
  const isByMethod = value?.constructor === Object
  const entries = Object.entries(isByMethod ? (value as object) : { '*': value })
  return {
    segments,
    rank: segments.map((one) => (one === '*' ? 2 : Number(one.startsWith(':')))).join(''),
    methods: new Map(entries.map(([method, one]) => [method, handlerOf(path, one)])),
  }
}

function handlerOf(path: string, value: unknown): RouteHandler | null {
  if (!value) return null
  if (typeof value === 'function') return value as RouteHandler
  if (value instanceof Blob) return handlerOf(path, new Response(value))
  if (!(value instanceof Response)) {
    throw new TypeError(
      `the route ${path} must be a function, a Response or an existing file, but has a ${typeof value}`,
    )
  }
  const ofFile = fileRoute(value)
  if (ofFile !== null) return ofFile
  if (value.body !== null && !BODIES.has(value)) BODIES.set(value, value.arrayBuffer())
  return async () => new Response(await BODIES.get(value), value)
}

function paramsOf(segments: readonly string[], parts: readonly string[]): object | null {
  const params: Record<string, string> = {}
  for (const [at, segment] of segments.entries()) {
    const part = parts[at]
    if (part === undefined) return null
    if (segment === '*') return params
    if (segment.startsWith(':') && part !== '') params[segment.slice(1)] = decode(part)
    else if (segment !== part) return null
  }
  return segments.length === parts.length ? params : null
}
