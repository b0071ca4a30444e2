/** A cluster of three whose data directories the test knows. */
import {
  agreed,
  NodeProcess,
  QUICK_ELECTIONS,
  temporaryDirectory,
} from '../../support/process/harness.ts'

export const FLAGS = ['--no-lan', ...QUICK_ELECTIONS]

export interface Cluster {
  readonly nodes: readonly NodeProcess[]
  readonly folders: readonly string[]
  readonly urls: readonly string[]
  readonly env: { readonly RAFT_P2P_DATA_ROOT: string }
}

export async function founded(): Promise<Cluster> {
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  const folders = [1, 2, 3].map(() => temporaryDirectory())
  const nodes = folders.map((data) => new NodeProcess({ data, args: FLAGS, env }))
  await agreed(nodes)
  const urls = await Promise.all(nodes.map((node) => node.url()))
  return { nodes, folders, urls, env }
}
