/** Runs S3 clients and a server that we did not write. `.ci/s3-programs` installs them. */
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import * as assert from 'uvu/assert'
import { freePort } from '../../support/free-port.ts'
import { AUTHORITY } from '../../support/network/certificate.ts'
import {
  DEADLINE_MS,
  eventually,
  Running,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { type Credentials, raw } from '../../support/process/s3-cluster.ts'
import { fileWith } from '../etcd/programs.ts'

export const PROGRAM_MS_MAX = 4 * DEADLINE_MS
/** The programs' usual three attempts may all fall into the election on a slow machine. */
export const ATTEMPTS = 12

export const strayRequests: string[] = []
/**
 * The programs' proxy for every address but loopback. It passes nothing on, and a request to it
 * fails the test.
 */
const outside = createServer((socket) => {
  socket.on('error', () => {})
  socket.once('data', (head) => {
    strayRequests.push(`${head}`.split('\r\n', 1)[0] as string)
    socket.destroy()
  })
})
await once(outside.unref().listen(0, '127.0.0.1'), 'listening')

/** Starts a program in `folder`. It sees none of the machine's own keys, profiles or endpoints. */
export function startProgram(
  command: readonly string[],
  endpoint: string,
  credentials: Credentials | null,
  folder = temporaryDirectory(),
): Running {
  assert.match(endpoint, /^https?:\/\/127\.0\.0\.1:\d+/)
  const proxy = `http://127.0.0.1:${(outside.address() as AddressInfo).port}`
  const environment = Object.entries({
    ...{ PATH: process.env.PATH, HOME: folder, TMPDIR: folder, LANG: 'C.UTF-8' },
    ...{ http_proxy: proxy, https_proxy: proxy, no_proxy: '127.0.0.1' },
    ...{ AWS_EC2_METADATA_DISABLED: true, CHECKPOINT_DISABLE: 1 },
    ...{ AWS_ENDPOINT_URL: endpoint, AWS_REGION: 'us-east-1', AWS_MAX_ATTEMPTS: ATTEMPTS },
    ...variablesOf(credentials),
    ...(endpoint.startsWith('https:') && { AWS_CA_BUNDLE: fileWith(AUTHORITY) }),
  }).map(([name, value]) => `${name}=${value}`)
  return new Running({ command: ['env', '-i', ...environment, ...command], cwd: folder })
}

export function variablesOf(credentials: Credentials | null) {
  return {
    AWS_ACCESS_KEY_ID: credentials?.accessKeyId,
    AWS_SECRET_ACCESS_KEY: credentials?.secretAccessKey,
  }
}

/** Returns the program's output, and throws if it fails. */
export async function outputOf(running: Running): Promise<string> {
  assert.is((await running.ended(PROGRAM_MS_MAX)).code, 0, running.tail())
  assert.equal(strayRequests.splice(0), [])
  return running.stdout
}

/** Returns the words that begin an rclone command, in which the endpoint is `store:`. */
export function rcloneAt(endpoint: string): string[] {
  const remote = ['[store]', 'type = s3', 'provider = Other', 'env_auth = true']
  return [
    'rclone',
    '--config',
    fileWith([...remote, `endpoint = ${endpoint}`, 'upload_cutoff = 5Mi'].join('\n')),
  ]
}

/** Starts MinIO with one bucket. */
export async function startMinio(bucket: string) {
  const address = `127.0.0.1:${await freePort()}`
  const folder = temporaryDirectory()
  const endpoint = `http://${address}`
  const credentials = { accessKeyId: 'dummy', secretAccessKey: 'dummy-secret' }
  const user = [
    `MINIO_ROOT_USER=${credentials.accessKeyId}`,
    `MINIO_ROOT_PASSWORD=${credentials.secretAccessKey}`,
  ]
  startProgram(
    [
      ...user,
      'MINIO_UPDATE=off',
      'MINIO_BROWSER=off',
      'minio',
      'server',
      folder,
      `--address=${address}`,
    ],
    endpoint,
    credentials,
  )
  await eventually('MinIO', () =>
    raw(endpoint, credentials, { method: 'PUT', path: `/${bucket}` }).then(
      ({ status }) => status === 200,
      () => false,
    ),
  )
  return { endpoint, credentials, folder }
}
