/** Loads OpenTelemetry only if the embedding program has registered a tracer provider. */
import type { Traces } from '../service.ts'
import type { Meter } from './meter.ts'

export type MakeTraces = (meter: Meter, nodeName: string) => Traces

/** Every copy of @opentelemetry/api 1.x keeps its registered providers under this global symbol. */
const REGISTRY = Symbol.for('opentelemetry.js.api.1')

/**
 * Resolves with null when tracing is off. Calls `failed` when a provider is registered but the API
 * cannot be loaded.
 */
export async function findTraces(failed: (reason: string) => void): Promise<MakeTraces | null> {
  if (Reflect.get(globalThis, REGISTRY)?.trace === undefined) return null
  try {
    const { OpenTelemetryTraces } = await import('./traces.ts')
    const api = await import('@opentelemetry/api')
    return (meter, nodeName) => new OpenTelemetryTraces(api, meter, nodeName)
  } catch (error) {
    failed(`install @opentelemetry/api beside raft-p2p: ${(error as Error).message}`)
    return null
  }
}
