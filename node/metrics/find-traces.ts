/** Loads OpenTelemetry only if the program around the node has registered a tracer provider. */
import type { Traces } from '../service.ts'
import type { Meter } from './meter.ts'

export type MakeTraces = (meter: Meter, nodeName: string) => Traces

/** Every copy of version 1 of the API keeps what is registered under this global name. */
const REGISTRY = Symbol.for('opentelemetry.js.api.1')

/** Null: nothing is traced. `failed`: there is a provider, but the API cannot be loaded. */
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
