/** Real nodes behind the dashboard, for its tests and its screenshots. */
import { readFile } from 'node:fs/promises'
import type { Page } from 'playwright-core'
import { agreed, NodeProcess, raft, temporaryDirectory } from './process/harness.ts'

export interface DashboardCluster {
  readonly nodes: readonly NodeProcess[]
  /** Runs a command on the machine of the nodes, and gives what it printed. */
  run(...args: string[]): Promise<string>
}

/** Only n1 gets `firstArgs`. */
export async function startNamed(
  args: readonly string[] = [],
  firstArgs: readonly string[] = [],
): Promise<DashboardCluster> {
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  const nodes = ['n1', 'n2', 'n3'].map(
    (name) =>
      new NodeProcess({
        env,
        args: ['--name', name, ...args, ...(name === 'n1' ? firstArgs : [])],
      }),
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

/** Drops files and folders of the disk on the page, as a file manager does. */
export async function dropFiles(page: Page, ...files: string[]): Promise<void> {
  await page.getByText('Drop files or folders here').waitFor()
  const session = await page.context().newCDPSession(page)
  const data = { items: [], files, dragOperationsMask: 1 }
  for (const type of ['dragEnter', 'dragOver', 'drop'] as const)
    await session.send('Input.dispatchDragEvent', { type, x: 100, y: 100, data })
}

/** Clicks a file's Download button, and returns what the browser has saved. */
export async function downloaded(page: Page, key: string): Promise<[name: string, bytes: Buffer]> {
  const [download] = await Promise.all([
    page.waitForEvent('download'),
    page.getByRole('button', { name: `Download: ${key}`, exact: true }).click(),
  ])
  return [download.suggestedFilename(), await readFile(await download.path())]
}
