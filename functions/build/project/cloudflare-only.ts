/**
 * Reads the keys of a wrangler file for services that exist only at Cloudflare. They get a warning,
 * and do not block a deploy.
 */

import { HYPERDRIVE } from '../../bindings/hyperdrive.ts'
import { type Table, TEXT } from './wrangler-file.ts'

/** A binding that throws when it is used. */
export type Unavailable = readonly [binding: string, product: string]

/** Each key holds one binding or a list of them. */
export const CLOUDFLARE_BINDINGS: Readonly<Record<string, string>> = {
  agent_memory: 'Agent Memory',
  ai: 'Workers AI',
  ai_search: 'AI Search',
  ai_search_namespaces: 'AI Search',
  analytics: 'Analytics',
  analytics_engine_datasets: 'Analytics Engine',
  artifacts: 'Artifacts',
  browser: 'Browser Rendering',
  dispatch_namespaces: 'Workers for Platforms',
  federated_credentials: 'federated credentials',
  flagship: 'Flagship',
  hyperdrive: HYPERDRIVE,
  images: 'Images',
  k2: 'K2',
  media: 'Media Transformations',
  mtls_certificates: 'an mTLS certificate',
  oidc_tokens: 'OIDC tokens',
  otlp: 'OTLP export',
  pipelines: 'Pipelines',
  realtimekit: 'RealtimeKit',
  secrets_store_secrets: 'Secrets Store',
  send_email: 'Email',
  stream: 'Stream',
  vectorize: 'Vectorize',
  vpc_networks: 'Workers VPC',
  vpc_services: 'Workers VPC',
  worker_loaders: 'Worker Loaders',
}

const WITHOUT_EFFECT =
  'limits cache access addresses containers tail_consumers streaming_tail_consumers'.split(' ')

export function cloudflareBindingsOf(table: Table): Unavailable[] {
  table.withoutEffect(WITHOUT_EFFECT)
  return Object.entries(CLOUDFLARE_BINDINGS).flatMap(([key, product]) => {
    const entries = Array.isArray(table.values[key]) ? table.entries(key) : table.section(key)
    return entries.flatMap((entry): Unavailable[] => {
      entry.withoutEffect(['url_transformations']).ignoreAll()
      if (key === 'images' && !entry.has('binding')) return []
      return [[entry.required(key === 'send_email' ? 'name' : 'binding', TEXT), product]]
    })
  })
}
