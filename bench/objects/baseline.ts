/** Starts three nodes of baseline-node.ts. */
import { join } from 'node:path'
import { freePort } from '../../test/support/free-port.ts'
import {
  eventually,
  ROOT,
  Running,
  temporaryDirectory,
} from '../../test/support/process/harness.ts'
import type { Target } from './clients.ts'

export async function startBaseline(): Promise<Target & { readonly nodes: readonly Running[] }> {
  const program = join(ROOT, 'bench/objects/baseline-node.ts')
  const linkPort = `${await freePort()}`
  const nodes: Running[] = []
  const endpoints: string[] = []
  for (const role of ['first', 'other', 'other']) {
    const port = `${await freePort()}`
    const command = [process.execPath, program, temporaryDirectory(), port, linkPort, role]
    const node = new Running({ command })
    await eventually(
      () => `the baseline\n${node.tail()}`,
      () => node.stdout.includes('ready'),
    )
    nodes.push(node)
    if (role === 'first') endpoints.push(`http://127.0.0.1:${port}`)
  }
  return { credentials: { accessKeyId: 'dummy', secretAccessKey: 'dummy' }, endpoints, nodes }
}
