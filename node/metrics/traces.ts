/**
 * Creates OpenTelemetry spans for requests (docs/operating/metrics.md). Only find-traces.ts loads
 * this file. A span must never hold a key, a value or the text of an error, which may quote them.
 */
import type { Attributes, Context, Span, Tracer } from '@opentelemetry/api'
import type { Ask, Effect, Service, ServiceAnswer, Traces } from '../service.ts'
import type { Meter, Step } from './meter.ts'

/**
 * The API is injected, not imported, so that a program that bundles the node need not have the
 * package.
 */
type Api = typeof import('@opentelemetry/api')

/**
 * How many recent fsync and apply steps are kept. A write whose steps are older than these gets no
 * child spans.
 */
const STEPS_KEPT = 256

export class OpenTelemetryTraces implements Traces {
  readonly #api: Api
  readonly #tracer: Tracer
  readonly #nodeName: string
  /** The recent fsync and apply steps, newest last. */
  readonly #steps: Step[] = []

  constructor(api: Api, meter: Meter, nodeName: string) {
    this.#api = api
    this.#tracer = api.trace.getTracer('raft-p2p')
    this.#nodeName = nodeName
    meter.onStep = (step) => {
      if (this.#steps.push(step) > STEPS_KEPT) this.#steps.shift()
    }
  }

  ofHttp(effect: Effect, headers: object, ask: Ask): Ask {
    const { propagation, ROOT_CONTEXT } = this.#api
    return this.#traced(effect, propagation.extract(ROOT_CONTEXT, headers), 1, ask)
  }

  ofClients(service: Service): Service {
    const { ROOT_CONTEXT } = this.#api
    const traced: Partial<Service> = {
      request: (request, answer) => {
        const ask: Ask = (done) => service.request(request, done)
        if (request.type !== 'query') return this.#traced('write', ROOT_CONTEXT, 1, ask)(answer)
        return this.#traced('read', ROOT_CONTEXT, request.reads ?? 1, ask)(answer)
      },
      requestAll: (batch, answer) => {
        const count = batch.commands.length
        const askAll: Ask = (done) => {
          let left = count
          let failure: ServiceAnswer | null = null
          return service.requestAll(batch, (position, given) => {
            if (!given.ok) failure = given
            if (--left === 0) done(failure ?? given)
            answer(position, given)
          })
        }
        return this.#traced('write', ROOT_CONTEXT, count, askAll)(() => {})
      },
    }
    return new Proxy(service, {
      get: (_, name: keyof Service) => traced[name] ?? service[name]?.bind(service),
    })
  }

  /**
   * Wraps a request in a span. The parent is never the active span, because one event-loop turn
   * serves many callers.
   */
  #traced(effect: Effect, parent: Context, count: number, ask: Ask): Ask {
    return (answer) => {
      const attributes: Attributes = { 'raft_p2p.node': this.#nodeName, 'raft_p2p.requests': count }
      const options = { kind: this.#api.SpanKind.SERVER, attributes }
      const span = this.#tracer.startSpan(`raft-p2p ${effect}`, options, parent)
      const cancel = ask((given) => {
        if (given.ok) this.#succeeded(span, effect, given.index)
        else this.#failed(span, given.error.code)
        answer(given)
      })
      return () => {
        this.#failed(span, 'aborted')
        cancel()
      }
    }
  }

  #succeeded(span: Span, effect: Effect, index: number): void {
    if (!span.isRecording()) return
    span.setAttribute('raft_p2p.index', index)
    const parent = this.#api.trace.setSpan(this.#api.ROOT_CONTEXT, span)
    for (const { name, firstIndex, lastIndex, beganMs, endedMs } of this.#steps) {
      if (effect === 'read' || index < firstIndex || index > lastIndex) continue
      this.#tracer.startSpan(`raft-p2p ${name}`, { startTime: beganMs }, parent).end(endedMs)
    }
    span.end()
  }

  #failed(span: Span, code: string): void {
    if (!span.isRecording()) return
    span.setAttribute('error.type', code).setStatus({ code: this.#api.SpanStatusCode.ERROR }).end()
  }
}
