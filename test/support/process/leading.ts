/** Finds the leader through the etcd API, which answers with or without TLS. */
import { listNodes } from '../../../directory/local-nodes.ts'
import { nodeDisk } from '../../../directory/node-disk.ts'
import { GrpcClient } from '../grpc.ts'
import { AUTHORITY } from '../network/certificate.ts'
import { eventually, type NodeProcess } from './harness.ts'

async function tokenOf({ options, pid }: NodeProcess): Promise<string> {
  const root = options.env?.RAFT_P2P_DATA_ROOT ?? process.env.RAFT_P2P_DATA_ROOT
  const nodes = await listNodes(nodeDisk, `${root}`)
  return nodes.find(({ endpoint }) => endpoint?.pid === pid)?.endpoint?.writeToken ?? ''
}

/** Waits until all answer a read and name one of them as the leader. With or without `tlsFlags`. */
export function leading(nodes: readonly NodeProcess[]): Promise<NodeProcess> {
  const statusOf = async (node: NodeProcess) => {
    const client = new GrpcClient(await node.url(), { ca: AUTHORITY })
    client.headers = { token: await tokenOf(node) }
    const { code } = await client.call('KV/Range', { key: Buffer.from('any') })
    const { response } =
      code === 0 ? await client.call('Maintenance/Status') : { response: undefined }
    client.close()
    return response
  }
  return eventually(
    () => `a leader\n${nodes.map((node) => node.running.tail())}`,
    async () => {
      const all = await Promise.all(nodes.map(statusOf))
      const leader = all[0]?.leader
      if (leader === undefined || all.some((one) => one?.leader !== leader)) return false
      return nodes[all.findIndex((one) => one.header.member_id === leader)]
    },
  )
}
