/**
 * `npm run screenshots`: takes docs/dashboard/*.png from three real nodes under a light load.
 * Needs Chromium, and pngquant to make the files small.
 */

import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Page } from 'playwright-core'
import { type Client, connect } from '../../../client/node.ts'
import { closeBrowser, openPage } from '../../support/browser.ts'
import { shows, startNamed } from '../../support/dashboard.ts'
import { MockS3 } from '../../support/mock-s3.ts'
import { cleanUp, leaderOf, ROOT } from '../../support/process/harness.ts'

/** Fills the charts. */
const LOAD_MS = 30_000

async function shoot(page: Page, name: string): Promise<void> {
  const file = join(ROOT, 'docs/dashboard', `${name}.png`)
  const input = await page.screenshot({ fullPage: true })
  writeFileSync(file, execFileSync('pngquant', ['--nofs', '--strip', '128', '-'], { input }))
  console.log(file)
}

async function load(client: Client, signal: AbortSignal): Promise<void> {
  for (let round = 0; !signal.aborted; round++) {
    const keys = Array.from({ length: 6 + 3 * Math.sin(round / 60) }, (_, at) => `orders/${at}`)
    const calls = keys.flatMap((key) => [client.put(key, 'paid'), client.get(key), client.get(key)])
    await Promise.allSettled([...calls, sleep(40)])
  }
}

Object.assign(process.env, {
  RAFT_P2P_DHT: 'off',
  AWS_ACCESS_KEY_ID: 'dummy',
  AWS_SECRET_ACCESS_KEY: 'dummy',
  AWS_EC2_METADATA_DISABLED: 'true',
})
const target = await MockS3.start()
const ended = new AbortController()
try {
  const { nodes, run } = await startNamed([
    '--no-lan',
    '--election',
    '3s',
    '--functions',
    '127.0.0.1:0',
  ])
  const urls = await Promise.all(nodes.map((node) => node.url()))
  const { signal } = ended
  const client = await connect(urls, { token: await run('token'), signal })
  await run('bucket', 'create', 'photos')
  for (let at = 0; at < 24; at++) await client.files.put('photos', `${at}.jpg`, new Uint8Array(2e6))
  await run('deploy', 'hello', join(ROOT, 'examples/hello.js'))
  await run('points', 'take')
  await run('backup', 'schedule', target.url, '--no-encryption')
  void load(client, signal)
  const { page } = await openPage(await run('dashboard'), {
    viewport: { width: 1280, height: 780 },
    colorScheme: 'dark',
  })
  await sleep(LOAD_MS)
  await shows(page, 'Health', 'Healthy')
  await shoot(page, 'healthy')

  // An election is too short for a picture, unless the voter that decides it is frozen.
  const leader = await leaderOf(nodes)
  const voter = nodes.find((node) => node !== leader)
  voter?.running.signal('SIGSTOP')
  await leader.kill()
  await shows(page, 'Health', 'Electing a leader')
  await shoot(page, 'election')
  voter?.running.signal('SIGCONT')
  await shows(page, 'Health', 'Needs attention')
  await sleep(LOAD_MS / 6)

  await voter?.kill()
  await shows(page, 'Health', 'raft-p2p recover')
  await sleep(LOAD_MS / 6)
  await shoot(page, 'quorum-lost')
} finally {
  ended.abort()
  await closeBrowser()
  await cleanUp()
}
