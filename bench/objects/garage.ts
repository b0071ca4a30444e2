/** Starts three Garage nodes with three copies and fsync. `garage` is taken from the PATH. */
import { randomBytes } from 'node:crypto'
import { fileWith, run, succeed } from '../../test/process/etcd/programs.ts'
import { freePort } from '../../test/support/free-port.ts'
import { eventually, Running, temporaryDirectory } from '../../test/support/process/harness.ts'
import type { Target } from './clients.ts'

export interface GaragePlace {
  /** Put before each command, to run it on the node's host. */
  readonly prefix: readonly string[]
  readonly rpc: string
  readonly s3: string
}

async function onLoopback(): Promise<GaragePlace> {
  return { prefix: [], rpc: `127.0.0.1:${await freePort()}`, s3: `127.0.0.1:${await freePort()}` }
}

export async function startGarage(
  places: readonly GaragePlace[] = [],
): Promise<Target & { readonly nodes: readonly Running[] }> {
  const hex = (bytes: number): string => randomBytes(bytes).toString('hex')
  const secret = hex(32)
  const startOne = async (at: number) => {
    const { prefix, rpc, s3 } = places[at] ?? (await onLoopback())
    const settings = {
      metadata_dir: temporaryDirectory(),
      data_dir: temporaryDirectory(),
      db_engine: 'lmdb',
      replication_factor: 3,
      metadata_fsync: true,
      data_fsync: true,
      rpc_bind_addr: rpc,
      rpc_public_addr: rpc,
      rpc_secret: secret,
      's3_api.s3_region': 'us-east-1',
      's3_api.api_bind_addr': s3,
    }
    const garage = [
      ...prefix,
      'garage',
      '-c',
      fileWith(
        Object.entries(settings)
          .map(([name, value]) => `${name} = ${JSON.stringify(value)}\n`)
          .join(''),
      ),
    ]
    const running = new Running({ command: [...garage, 'server'], env: { RUST_LOG: 'error' } })
    await eventually(
      () => running.tail(),
      async () => (await run([...garage, 'status'])).code === 0,
    )
    return {
      garage,
      running,
      endpoint: `http://${s3}`,
      id: (await succeed([...garage, 'node', 'id', '-q'])).trim(),
    }
  }
  const nodes = await Promise.all([startOne(0), startOne(1), startOne(2)])
  const garage = (...args: string[]): Promise<string> => succeed([...nodes[0].garage, ...args])
  for (const [at, { id }] of nodes.entries()) {
    if (at > 0) await garage('node', 'connect', id)
    await garage('layout', 'assign', '-z', `zone-${at}`, '-c', '10G', id.slice(0, 16))
  }
  await succeed([...nodes[1].garage, 'node', 'connect', nodes[2].id])
  await garage('layout', 'apply', '--version', '1')
  const credentials = { accessKeyId: `GK${hex(12)}`, secretAccessKey: hex(32) }
  await garage('key', 'import', '--yes', credentials.accessKeyId, credentials.secretAccessKey)
  await garage('key', 'allow', '--create-bucket', credentials.accessKeyId)
  return {
    credentials,
    endpoints: nodes.map(({ endpoint }) => endpoint),
    nodes: nodes.map(({ running }) => running),
  }
}
