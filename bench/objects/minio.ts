/**
 * Starts MinIO from the PATH: one node, or three, which use erasure coding and plain links. They
 * refuse 127.0.0.0/8 for their links, so this adds an address to `lo`, and needs a network
 * namespace of its own.
 */
import { execFileSync } from 'node:child_process'
import { networkInterfaces } from 'node:os'
import { freePort } from '../../test/support/free-port.ts'
import { eventually, Running, temporaryDirectory } from '../../test/support/process/harness.ts'
import { raw } from '../../test/support/process/s3-cluster.ts'
import type { Target } from './clients.ts'

const ADDRESS = '192.0.2.1'
const CREDENTIALS = { accessKeyId: 'dummy', secretAccessKey: 'dummy-secret' }

export async function startMinio(): Promise<Target & { readonly nodes: readonly Running[] }> {
  requireNamespace()
  execFileSync('ip', ['address', 'replace', ADDRESS, 'dev', 'lo'])
  const ports = [await freePort(), await freePort(), await freePort()]
  const drives = ports.map((port) => `http://${ADDRESS}:${port}${temporaryDirectory()}`)
  const nodes = await Promise.all(ports.map((port) => startServer(port, drives)))
  return { credentials: CREDENTIALS, endpoints: ports.map(endpointOf), nodes }
}

/** Starts one node with one drive. */
export async function startSingleMinio(): Promise<Target & { readonly pid: number }> {
  requireNamespace()
  const port = await freePort()
  const { pid } = await startServer(port, [temporaryDirectory()])
  return { credentials: CREDENTIALS, endpoints: [endpointOf(port)], pid }
}

export function requireNamespace(): void {
  const names = `${Object.keys(networkInterfaces())}`
  if (names !== 'lo')
    throw new Error(
      `MinIO needs a network namespace with only lo (unshare -rn), but found ${names}`,
    )
}

function endpointOf(port: number): string {
  return `http://127.0.0.1:${port}`
}

async function startServer(port: number, drives: readonly string[]): Promise<Running> {
  const env = {
    HOME: temporaryDirectory(),
    MINIO_ROOT_USER: CREDENTIALS.accessKeyId,
    MINIO_ROOT_PASSWORD: CREDENTIALS.secretAccessKey,
    MINIO_UPDATE: 'off',
    MINIO_BROWSER: 'off',
    MINIO_PROMETHEUS_AUTH_TYPE: 'public',
    // Without it, MinIO refuses drives on the root file system.
    MINIO_CI_CD: '1',
  }
  const node = new Running({ command: ['minio', 'server', `--address=:${port}`, ...drives], env })
  await eventually(
    () => `MinIO\n${node.tail()}`,
    async () =>
      (await raw(endpointOf(port), CREDENTIALS, { path: '/' }).catch(() => null))?.status === 200,
  )
  return node
}
