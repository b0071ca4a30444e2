/**
 * Starts three MinIO nodes, which use erasure coding and plain links. `minio` is taken from the
 * PATH. They refuse 127.0.0.0/8 for their links, so this adds an address to `lo`, and needs a
 * network namespace of its own.
 */
import { execFileSync } from 'node:child_process'
import { networkInterfaces } from 'node:os'
import { freePort } from '../../test/support/free-port.ts'
import { eventually, Running, temporaryDirectory } from '../../test/support/process/harness.ts'
import { raw } from '../../test/support/process/s3-cluster.ts'
import type { Target } from './clients.ts'

const ADDRESS = '192.0.2.1'

export async function startMinio(): Promise<Target & { readonly nodes: readonly Running[] }> {
  const names = `${Object.keys(networkInterfaces())}`
  if (names !== 'lo')
    throw new Error(
      `MinIO needs a network namespace with only lo (unshare -rn), but found ${names}`,
    )
  execFileSync('ip', ['address', 'replace', ADDRESS, 'dev', 'lo'])
  const credentials = { accessKeyId: 'dummy', secretAccessKey: 'dummy-secret' }
  const ports = [await freePort(), await freePort(), await freePort()]
  const drives = ports.map((port) => `http://${ADDRESS}:${port}${temporaryDirectory()}`)
  const env = {
    HOME: temporaryDirectory(),
    MINIO_ROOT_USER: credentials.accessKeyId,
    MINIO_ROOT_PASSWORD: credentials.secretAccessKey,
    MINIO_UPDATE: 'off',
    MINIO_BROWSER: 'off',
    // Without it, MinIO refuses drives on the root file system.
    MINIO_CI_CD: '1',
  }
  const nodes = ports.map(
    (port) => new Running({ command: ['minio', 'server', `--address=:${port}`, ...drives], env }),
  )
  const endpoints = ports.map((port) => `http://127.0.0.1:${port}`)
  for (const [at, endpoint] of endpoints.entries()) {
    await eventually(
      () => `MinIO\n${nodes[at]?.tail()}`,
      async () =>
        (await raw(endpoint, credentials, { path: '/' }).catch(() => null))?.status === 200,
    )
  }
  return { credentials, endpoints, nodes }
}
