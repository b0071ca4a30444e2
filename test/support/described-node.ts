/**
 * Sends requests to a node and holds each of them against the node's own OpenAPI document: path,
 * parameters, bodies, statuses and headers. What the document does not say is an error, in what is
 * sent and in what comes back.
 */
import type { ValidateFunction } from 'ajv'
import { Ajv2020 } from 'ajv/dist/2020.js'
import * as assert from 'uvu/assert'
import { STORE_ROUTES } from '../../node/gateway/http/routes/store-routes.ts'

/** As `DescribedNode.names` has them. */
export const STORE_OPERATIONS = Object.values(STORE_ROUTES).map(
  ({ method, path }) => `${method} ${path}`,
)

type Json = Readonly<Record<string, unknown>>

interface Parameter {
  readonly name: string
  readonly in: 'path' | 'query' | 'header'
  readonly required?: boolean
  readonly schema: Json
}

interface Operation {
  readonly parameters: readonly Parameter[]
  readonly requestBody?: { readonly required: boolean; readonly content: Json }
  readonly responses: Readonly<
    Record<
      string,
      { readonly headers?: Readonly<Record<string, { schema: Json }>>; content?: Json }
    >
  >
}

export interface Call {
  readonly path?: Readonly<Record<string, string>>
  readonly query?: Readonly<Record<string, string>>
  readonly headers?: Readonly<Record<string, string>>
  /** An object goes as JSON. */
  readonly body?: string | object
  /** The body is wrong on purpose, and the document says so. */
  readonly isWrong?: boolean
}

/** Of HTTP itself, and of every answer. */
const GENERAL = new Set([
  ...['connection', 'keep-alive', 'date', 'transfer-encoding', 'content-length', 'content-type'],
  ...['cache-control', 'x-content-type-options', 'content-security-policy'],
  ...['x-frame-options', 'referrer-policy', 'x-accel-buffering'],
])

export class DescribedNode {
  url: string
  readonly #token: string
  readonly #paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>
  readonly #ajv = new Ajv2020({ strict: true, allowUnionTypes: true })
  /**
   * The names of the operations that were called, such as `PUT /v1/kv/{key}`, with the statuses
   * they gave.
   */
  readonly called = new Map<string, Set<number>>()

  static async open(url: string, token: string): Promise<DescribedNode> {
    const answer = await fetch(new URL('/v1/openapi.json', url))
    assert.is(answer.status, 200)
    return new DescribedNode(url, token, (await answer.json()) as Json)
  }

  private constructor(url: string, token: string, document: Json) {
    this.url = url
    this.#token = token
    const closed = closedObjects(document) as Json
    this.#paths = resolved(closed.paths, closed) as never
    this.#ajv.addKeyword('components')
    this.#ajv.addSchema({ $id: 'node', components: closed.components })
  }

  /** `PUT /v1/kv/{key}` for all operations of the document. */
  get names(): string[] {
    return Object.entries(this.#paths).flatMap(([path, methods]) =>
      Object.keys(methods).map((method) => `${method.toUpperCase()} ${path}`),
    )
  }

  /** Resolves with the body: parsed, if it is JSON. Of a stream of events it is the beginning. */
  async call(name: string, status: number, call: Call = {}): Promise<unknown> {
    const [method = '', template = ''] = name.split(' ')
    const operation = this.#paths[template]?.[method.toLowerCase()]
    assert.ok(operation, `${name} is described`)
    const url = new URL(this.#checkedPath(operation, template, call), this.url)
    const { headers = {}, body } = call
    this.#checkBody(operation, name, call)
    const sent = typeof body === 'object' ? JSON.stringify(body) : body
    const stop = new AbortController()
    const answer = await fetch(url, {
      method,
      headers: { authorization: `Bearer ${this.#token}`, ...headers },
      signal: stop.signal,
      ...(sent !== undefined && { body: sent }),
    })
    this.called.set(name, (this.called.get(name) ?? new Set()).add(answer.status))
    const isEndless = answer.headers.get('content-type') === 'text/event-stream'
    const text = isEndless ? await firstPart(answer) : await answer.text()
    if (isEndless) stop.abort()
    assert.is(answer.status, status, `${name}: ${text}`)
    return this.#checkAnswer(operation, name, { answer, text })
  }

  #checkedPath({ parameters }: Operation, template: string, call: Call): string {
    const { path = {}, query = {}, headers = {} } = call
    for (const [place, given] of Object.entries({ path, query, header: headers })) {
      for (const [name, value] of Object.entries(given)) {
        const known = parameters.find(
          (one) => one.in === place && one.name.toLowerCase() === name.toLowerCase(),
        )
        // Authorization stands in the security schemes, and the body names its own type.
        if (/^(authorization|content-type)$/i.test(name)) continue
        assert.ok(known, `${template} has no ${place} parameter ${name}`)
        if (call.isWrong !== true) this.#check(known.schema, parsed(value, known.schema), name)
      }
    }
    const filled = template.replace(/{(\w+)}/g, (_, name) => encodeURIComponent(path[name] ?? ''))
    return `${filled}?${new URLSearchParams(query)}`
  }

  #checkBody({ requestBody }: Operation, name: string, { body, isWrong = false }: Call): void {
    if (body === undefined) {
      assert.not.ok(requestBody?.required === true && !isWrong, `${name} needs a body`)
      return
    }
    assert.ok(requestBody, `${name} has no body`)
    const [content] = Object.values(requestBody.content) as { schema?: Json }[]
    if (content?.schema === undefined) return
    assert.is(this.#errorsOf(content.schema, body) === null, !isWrong, `the body of ${name}`)
  }

  #checkAnswer(
    { responses }: Operation,
    name: string,
    { answer, text }: { readonly answer: Response; readonly text: string },
  ): unknown {
    const where = `${name} ${answer.status}`
    const response = responses[answer.status]
    assert.ok(response, `${where} is described`)
    for (const [header, value] of answer.headers) {
      if (GENERAL.has(header) || header.startsWith('access-control-')) continue
      const known = Object.entries(response.headers ?? {}).find(
        ([one]) => one.toLowerCase() === header,
      )?.[1]
      assert.ok(known, `${where} has no header ${header}`)
      this.#check(known.schema, parsed(value, known.schema), `${where} ${header}`)
    }
    if (response.content === undefined) {
      assert.is(text, '', `${where} has no body`)
      return null
    }
    const type = (answer.headers.get('content-type') ?? '').split(';')[0] ?? ''
    const content = (response.content[type] ?? response.content['*/*']) as { schema?: Json }
    assert.ok(content, `${where} is no ${type}`)
    const value = /json$/.test(type) ? JSON.parse(text) : text
    if (content.schema !== undefined) this.#check(content.schema, value, where)
    return value
  }

  #check(schema: Json, value: unknown, where: string): void {
    const errors = this.#errorsOf(schema, value)
    assert.is(errors, null, `${where}: ${errors}\n${JSON.stringify(value)}`)
  }

  #errorsOf(schema: Json, value: unknown): string | null {
    const validate: ValidateFunction = this.#ajv.compile(withReferences(schema) as Json)
    return validate(value) ? null : this.#ajv.errorsText(validate.errors)
  }
}

/**
 * Answers may get new fields, so the document leaves objects open. Here a field that it does not
 * have is an error.
 */
function closedObjects(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(closedObjects)
  if (typeof value !== 'object' || value === null) return value
  const copy = Object.fromEntries(
    Object.entries(value).map(([name, part]) => [name, closedObjects(part)]),
  )
  const isObject = copy.type === 'object' && copy.properties !== undefined
  return isObject ? { additionalProperties: false, ...copy } : copy
}

/** With the parameters and answers that several operations share. Schemas keep their references. */
function resolved(value: unknown, document: Json): unknown {
  if (Array.isArray(value)) return value.map((one) => resolved(one, document))
  if (typeof value !== 'object' || value === null) return value
  const [, kind, name] =
    /^#\/components\/(responses|parameters)\/(\w+)$/.exec((value as Json).$ref as string) ?? []
  if (kind !== undefined && name !== undefined) {
    return (document.components as Record<string, Json>)[kind]?.[name]
  }
  return Object.fromEntries(
    Object.entries(value).map(([key, part]) => [key, resolved(part, document)]),
  )
}

/** References within the document, seen from outside. */
function withReferences(value: unknown): unknown {
  const text = JSON.stringify(value)
  return JSON.parse(text.replaceAll('"$ref":"#', '"$ref":"node#'))
}

/** Parameters and headers are text. */
function parsed(value: string, { type }: Json): unknown {
  return type === 'integer' || type === 'number' ? Number(value) : value
}

async function firstPart({ body }: Response): Promise<string> {
  for await (const part of body as unknown as AsyncIterable<Uint8Array>) {
    return new TextDecoder().decode(part)
  }
  return ''
}
