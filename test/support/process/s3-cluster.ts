/**
 * Nodes with `--s3`, and clients for them that we did not write: the AWS SDK, and raw requests
 * signed by aws4.
 */
import { existsSync, readdirSync } from 'node:fs'
import { request as httpRequest, type IncomingMessage } from 'node:http'
import { Agent, request as httpsRequest } from 'node:https'
import { basename, join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { S3, type S3ClientConfig } from '@aws-sdk/client-s3'
import aws4 from 'aws4'
import { askFiles } from '../../../client/file-requests.ts'
import { type Client, connect } from '../../../client/node.ts'
import { freePort } from '../free-port.ts'
import { AUTHORITY } from '../network/certificate.ts'
import { copiesIn } from './chunk-damage.ts'
import { type NodeOptions, NodeProcess, TOPIC, temporaryDirectory } from './harness.ts'
import { leading } from './leading.ts'

process.env.AWS_EC2_METADATA_DISABLED = 'true'

export interface Credentials {
  readonly accessKeyId: string
  readonly secretAccessKey: string
}

/** Starts a node that keeps its directory and ports when it restarts. */
export async function startS3Node(options: NodeOptions = {}): Promise<NodeProcess> {
  const args = ['--no-lan', '--s3', `127.0.0.1:${await freePort()}`, ...(options.args ?? [])]
  const node = new NodeProcess({
    data: temporaryDirectory(),
    listen: `127.0.0.1:${await freePort()}`,
    ...options,
    args,
  })
  await node.url()
  return node
}

export async function endpointOf(node: NodeProcess): Promise<string> {
  return String((await node.running.waitForEvent('s3.listening')).url)
}

/**
 * The credentials are those of a user with all buckets. More nodes join with
 * `startS3Node(options)`.
 */
export async function startS3Cluster(count: number, given: NodeOptions = {}) {
  const options = {
    ...given,
    env: { RAFT_P2P_DATA_ROOT: temporaryDirectory(), ...given.env },
    args: ['--expect', `${count}`, ...(given.args ?? [])],
  }
  const nodes = await Promise.all(Array.from({ length: count }, () => startS3Node(options)))
  const leader = await leading(nodes)
  const credentials = await asAdmin(leader, (admin) =>
    addUser(admin, 'tester', { write: [{ bucket: '*' }] }),
  )
  return { nodes, options, credentials, endpoints: await Promise.all(nodes.map(endpointOf)) }
}

export async function asAdmin<T>(
  node: NodeProcess,
  work: (admin: Client) => Promise<T>,
): Promise<T> {
  const admin = await connect(await node.url(), {
    topic: node.options.topic ?? TOPIC,
    role: 'admin',
    followLeader: false,
  })
  return work(admin).finally(() => admin.close())
}

/** With strict access, `NodeProcess.status` is refused for lack of a token. */
export const adminStatusOf = (node: NodeProcess) => asAdmin(node, (admin) => admin.status())

export async function addUser(admin: Client, name: string, grants: object): Promise<Credentials> {
  await admin.admin('users.add', { name, ...grants })
  const { accessKey, secretKey } = (await askFiles(admin, 'credentials', { user: name })).head
  return { accessKeyId: accessKey, secretAccessKey: secretKey }
}

export function sdkClient(
  endpoint: string | undefined,
  credentials: Credentials,
  config: S3ClientConfig = {},
): S3 {
  if (!endpoint) throw new Error('an S3 client needs an explicit endpoint')
  const requestHandler = { httpsAgent: new Agent({ ca: AUTHORITY, keepAlive: true }) }
  return new S3({
    endpoint,
    credentials: { ...credentials },
    region: 'us-east-1',
    forcePathStyle: true,
    maxAttempts: 1,
    requestHandler,
    ...config,
  })
}

export interface RawRequest {
  readonly method?: string
  readonly path: string
  readonly headers?: Record<string, string | number>
  readonly body?: string | Buffer
  /** Signs the URL instead of the headers. */
  readonly signQuery?: boolean
}

/** Sends the head of a request, and leaves its body to the caller. With null it is anonymous. */
export function beginRaw(
  endpoint: string | undefined,
  credentials: Credentials | null,
  given: RawRequest,
) {
  const { host, hostname, port, protocol } = new URL(endpoint ?? '')
  const wanted = {
    method: 'GET',
    ...given,
    headers: { ...given.headers },
    host,
    service: 's3',
    region: 'us-east-1',
  }
  const { method, path, headers } = credentials === null ? wanted : aws4.sign(wanted, credentials)
  const request = (protocol === 'https:' ? httpsRequest : httpRequest)({
    hostname,
    port,
    method,
    path,
    headers,
    ca: AUTHORITY,
  })
  const response = new Promise<IncomingMessage>((resolve, reject) =>
    request.on('response', resolve).on('error', reject),
  )
  return { request, response }
}

/** `code` is that of an S3 error. */
export async function raw(
  endpoint: string | undefined,
  credentials: Credentials | null,
  given: RawRequest,
) {
  const { request, response } = beginRaw(endpoint, credentials, given)
  request.end(given.body === undefined ? undefined : Buffer.from(given.body))
  const { statusCode: status = 0, headers } = await response
  const body = await buffer(await response)
  return {
    status,
    headers,
    body,
    code: status < 300 ? undefined : /<Code>(\w+)/.exec(`${body}`)?.[1],
  }
}

/** Returns the paths of a node's copies (chunk-damage.ts), in the order of their names. */
export function chunkFilesOf(node: NodeProcess): string[] {
  const folder = join(node.options.data as string, 'objects.d')
  const paths = existsSync(folder) ? (readdirSync(folder, { recursive: true }) as string[]) : []
  return paths
    .filter((path) => path.split('/').length === 3)
    .flatMap((path) => copiesIn(join(folder, path)))
    .sort((a, b) => basename(a).localeCompare(basename(b)))
}
