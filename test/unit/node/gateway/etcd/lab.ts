/** A gateway with a gRPC client, for the tests of this folder. */

import type { SecureClientSessionOptions } from 'node:http2'
import type { GatewayOptions } from '../../../../../node/gateway/gateway.ts'
import { FEATURE_LEVEL } from '../../../../../node/members/feature-level.ts'
import {
  closeLabs,
  type HttpAnswer,
  http,
  type Lab,
  openLab,
} from '../../../../support/gateway-lab.ts'
import { GrpcClient } from '../../../../support/grpc.ts'

export interface EtcdLab extends Lab {
  readonly client: GrpcClient
  connect(options?: SecureClientSessionOptions): GrpcClient
  post(path: string, body?: unknown, headers?: Record<string, string>): Promise<HttpAnswer>
}

const clients: GrpcClient[] = []

export const b = (text: string): Buffer => Buffer.from(text)
export const b64 = (text: string): string => b(text).toString('base64')

export async function openEtcd(
  { isProxied, ...options }: Partial<GatewayOptions> & { readonly isProxied?: boolean } = {},
  tls: SecureClientSessionOptions = {},
): Promise<EtcdLab> {
  const lab = await openLab(options)
  if (isProxied) Object.assign(lab, { port: await lab.gateway.listenForProxies() })
  lab.service.machine.useLevel(FEATURE_LEVEL)
  const connect = (more: SecureClientSessionOptions = {}): GrpcClient => {
    const url = `${options.tls ? 'https' : 'http'}://127.0.0.1:${lab.port}`
    clients.push(new GrpcClient(url, { ...tls, ...more }))
    return clients.at(-1) as GrpcClient
  }
  const post: EtcdLab['post'] = (path, body = {}, headers = {}) =>
    http(lab, `/v3/${path}`, {
      method: 'POST',
      headers,
      body: typeof body === 'string' ? body : JSON.stringify(body),
    })
  return { ...lab, client: connect(), connect, post }
}

export async function closeEtcd(): Promise<void> {
  for (const client of clients.splice(0)) client.close()
  await closeLabs()
}
