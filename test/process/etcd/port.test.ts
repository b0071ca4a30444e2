/**
 * The guards of the port hold on Bun and Deno too, each of which shares it with gRPC in its own
 * way.
 */
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { GrpcClient } from '../../support/grpc.ts'
import {
  AUTHORITY,
  CERTIFICATE,
  CERTIFICATE_KEY,
  EXPIRED_CERTIFICATE,
  LOCAL_CERTIFICATE,
} from '../../support/network/certificate.ts'
import {
  cleanUp,
  eventually,
  type NodeProcess,
  type RuntimeName,
  startCluster,
} from '../../support/process/harness.ts'
import { leading } from '../../support/process/leading.ts'
import { addCertificateUser, tlsFlags } from './programs.ts'

const HEALTH = 'GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n'
const STRANGER = { cert: CERTIFICATE, key: CERTIFICATE_KEY }

const port = suite('the shared port on Bun and Deno')
port.after(cleanUp)

/** The status of each answer, once the node has closed the connection. */
async function statusesUntilClosed(socket: Socket, parts: readonly string[]): Promise<string> {
  let text = ''
  socket.on('data', (chunk) => (text += chunk)).on('error', () => {})
  for (const [at, part] of parts.entries()) {
    await eventually('the answer', () => text.split('HTTP/1.1 200').length > at)
    socket.write(part)
  }
  await eventually(
    () => `the end after ${parts}: ${text}`,
    () => socket.closed,
    60_000,
  )
  return String(text.match(/(?<=HTTP\/1.1 )\d+/g) ?? '')
}

async function checkCertificates(node: NodeProcess, authorities: string): Promise<void> {
  const url = await node.url()
  const codeWith = async (options: object): Promise<number> => {
    const client = new GrpcClient(url, { ca: AUTHORITY, ...options })
    const { code } = await client.call('Maintenance/Status')
    client.close()
    return code
  }
  const codes = () =>
    Promise.all([LOCAL_CERTIFICATE, {}, EXPIRED_CERTIFICATE, STRANGER].map(codeWith))
  assert.equal(await codes(), [0, 3, 3, 3])
  const resumed: number[] = []
  for (const pair of [LOCAL_CERTIFICATE, {}, EXPIRED_CERTIFICATE, STRANGER]) {
    const address = { host: '127.0.0.1', port: Number(new URL(url).port) }
    const first = connectTls({ ...address, ca: AUTHORITY, ...pair })
    const [session] = await once(first.end(HEALTH).resume(), 'session')
    resumed.push(await codeWith({ session }))
    first.destroy()
  }
  assert.equal(resumed, [0, 3, 3, 3], node.options.runtime)
  writeFileSync(authorities, CERTIFICATE)
  await node.running.waitForEvent('certificate.renewed')
  assert.equal(await codes(), [3, 3, 3, 0])
}

async function check(runtime: RuntimeName, isTls: boolean): Promise<void> {
  const tls = isTls ? tlsFlags() : []
  const args = ['--expect', '1', '--no-lan', ...(isTls ? ['--require-token', ...tls] : [])]
  const [node] = startCluster(1, { runtime, args }) as [NodeProcess]
  if (isTls) await addCertificateUser(await leading([node]))
  const address = { host: '127.0.0.1', port: Number(new URL(await node.url()).port) }
  const open = (): Socket => (isTls ? connectTls({ ...address, ca: AUTHORITY }) : connect(address))
  const sent = [['GET /hea'], [HEALTH, HEALTH, 'GET /hea'], ['PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n']]
  const proved = new GrpcClient(await node.url(), { ca: AUTHORITY, ...LOCAL_CERTIFICATE })
  await proved.ask('Maintenance/Status')
  const [statuses] = await Promise.all([
    Promise.all(sent.map((parts) => statusesUntilClosed(open(), parts))),
    // Deno has no timeout for a TLS handshake.
    runtime !== 'deno' && statusesUntilClosed(connect(address), []),
    isTls && checkCertificates(node, tls.at(-1) as string),
  ])
  assert.equal(statuses, ['408', '200,200,408', ''], runtime)
  // This connection is older than all those that have timed out.
  await proved.ask('Maintenance/Status')
  proved.close()
  assert.is((await node.stop()).code, 0)
}

port('late requests are refused, and only certificates of the named authority count', async () => {
  await Promise.all([check('bun', false), check('bun', true), check('deno', true)])
})

port.run()
