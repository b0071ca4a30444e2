/** Packs the product and installs it without scripts, as a user would. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { ROOT, Running } from './harness.ts'

const INSTALL_MS_MAX = 120_000
/** What npm may need to trust its registry. The runner hides it from all other programs. */
export const REGISTRY_TRUST = {
  NODE_EXTRA_CA_CERTS: process.env.TEST_REGISTRY_CA_CERTS ?? process.env.NODE_EXTRA_CA_CERTS,
}

/** Into an empty folder, with `others` beside it. */
export async function install(folder: string, others: readonly string[] = []): Promise<void> {
  const npm = async (...args: readonly string[]): Promise<string> => {
    const command = ['npm', ...args, '--ignore-scripts']
    const running = new Running({
      command,
      cwd: folder,
      env: { RAFT_P2P_DHT: 'off', ...REGISTRY_TRUST },
    })
    const { code } = await running.ended(INSTALL_MS_MAX)
    assert.is(code, 0, running.tail())
    return running.stdout.trim()
  }
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }')
  // dist/ is built, and other tests use it.
  const file = await npm('pack', ROOT)
  await npm('install', `./${file}`, ...others, '--prefer-offline', '--no-audit', '--no-fund')
}
