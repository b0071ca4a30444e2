/** Real nodes behind the dashboard, for its tests and its screenshots. */
import type { Page } from 'playwright-core'
import { agreed, NodeProcess, raft, temporaryDirectory } from './process/harness.ts'

export interface DashboardCluster {
  readonly nodes: readonly NodeProcess[]
  /** Runs a command on the machine of the nodes, and gives what it printed. */
  run(...args: string[]): Promise<string>
}

export async function startNamed(args: readonly string[] = []): Promise<DashboardCluster> {
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  const nodes = ['n1', 'n2', 'n3'].map(
    (name) => new NodeProcess({ env, args: ['--name', name, ...args] }),
  )
  await agreed(nodes)
  const run = async (...command: string[]): Promise<string> => {
    const { code, stdout, stderr } = await raft(command, { env })
    if (code !== 0) throw new Error(`${command.join(' ')}: ${stderr}`)
    return stdout.trim()
  }
  return { nodes, run }
}

/** Waits until the part of the page with this title shows the text. */
export function shows(page: Page, title: string, text: string | RegExp): Promise<void> {
  return page.getByRole('region', { name: title, exact: true }).filter({ hasText: text }).waitFor()
}
