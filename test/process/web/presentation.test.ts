// long
/** How the dashboard shows names, schedules and a backup at risk, in Chromium and on one node. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import * as assert from 'uvu/assert'
import { callAdmin } from '../../../client/admin/call.ts'
import { type Client, connect } from '../../../client/node.ts'
import { axeFindings, browserSuite, openPage } from '../../support/browser.ts'
import { shows } from '../../support/dashboard.ts'
import {
  agreed,
  cleanUp,
  NodeProcess,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const NAME = 'a\u202egpj\u2066\u200f\u2028.exe'
const SHOWN = 'a\\u{202e}gpj\\u{2066}\\u{200f}\\u{2028}.exe'
const test = browserSuite("the dashboard's presentation")
const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
let db: Client
let page: Page

const button = (name: string) => page.getByRole('button', { name, exact: true })
const go = (name: string) => page.getByRole('link', { name, exact: true }).click()

async function run(...command: string[]): Promise<string> {
  const { code, stdout, stderr } = await raft(command, { env })
  assert.is(code, 0, stderr)
  return stdout.trim()
}

async function assertEscaped(place: string): Promise<void> {
  await page.locator(place).filter({ hasText: SHOWN }).first().waitFor({ timeout: 20_000 })
  const all = `document.body.innerHTML + Array.from(document.querySelectorAll('input'), (one) => one.value)`
  assert.not.match(await page.evaluate<string>(all), /[\p{Cf}\u2028]/u)
}

test.before(async () => {
  const node = new NodeProcess({ env, args: ['--expect', '1', '--name', 'n1'] })
  await agreed([node])
  const url = `${await node.url()}`
  const token = await run('token', '--role', 'admin')
  db = await connect(url, { token })
  await callAdmin(db, 'buckets.create', { bucket: 'photos' })
  for (const key of [NAME, `${NAME}/inner`, 'b/c', 'two\nlines', `${'long'.repeat(30)}/c`])
    await db.files.put('photos', key, 'x')
  ;({ page } = await openPage(`${url}/#token=${token}`))
})
test.after.each(() => page.keyboard.press('Escape'))
test.after(() => db.end().then(cleanUp))

test('a name has its invisible characters escaped, in lists and in dialogs', async () => {
  await run('points', 'take')
  await callAdmin(db, 'users.add', { name: NAME, read: [NAME] })
  await go('Users')
  await assertEscaped('td')
  await button(`Remove: ${SHOWN}`).click()
  await assertEscaped('dialog')
  await button('Cancel').click()
  await go('Buckets')
  await button('photos').click()
  await assertEscaped('td')
  await shows(page, 'Files of photos', 'two\\nlines')
  for (const verb of ['Link', 'Delete']) {
    await button(`${verb}: ${SHOWN}`).click()
    await assertEscaped('dialog')
    await page.keyboard.press('Escape')
  }
  await button(`${SHOWN}/`).click()
  await db.files.delete('photos', `${NAME}/inner`)
  await button('Undo…').click()
  await assertEscaped('dialog')
  await button('Restore').click({ trial: true })
  await page.getByLabel('Bucket, folder or file').fill(`photos/${SHOWN}/inner`)
  await page.keyboard.press('Enter')
  await button('Restore').click()
  await page.getByText('Restored: 1 brought back').waitFor()
})

test('on a phone, Delete is a finger away from the other buttons of its row', async () => {
  await go('Members')
  await go('Buckets')
  await button('photos').click()
  await button('Delete: b/').waitFor()
  for (const width of [1280, 390, 320]) {
    await page.setViewportSize({ width, height: 800 })
    const gaps = await page.evaluate<
      number[]
    >(`[...document.querySelectorAll('.files tbody tr')].map((row) => {
      const [other, last] = [...row.querySelectorAll('button')].slice(-2).map((one) => one.getBoundingClientRect())
      return last.left - other.right
    })`)
    assert.ok(
      gaps.length >= 4 && gaps.every((gap) => gap >= (width < 860 ? 32 : 6)),
      `${width}: ${gaps}`,
    )
  }
  assert.equal(await axeFindings(page), [])
})

test('schedules are in words, and a backup beside the data is in the headline', async () => {
  const project = temporaryDirectory()
  const triggers = { crons: ['0 9 * * 2', '*/7 * * * *'] }
  const config = { name: 'job', main: 'job.js', compatibility_date: '2025-01-01', triggers }
  writeFileSync(join(project, 'wrangler.json'), JSON.stringify(config))
  writeFileSync(join(project, 'job.js'), 'export default { scheduled() {} }')
  await run('deploy', project)
  await go('Functions')
  await shows(page, 'Functions', 'every Monday at 09:00 UTC; */7 * * * *')
  await run(
    'backup',
    'schedule',
    join(temporaryDirectory(), 'b'),
    '--no-encryption',
    '--cron',
    '0 3 * * *',
  )
  await go('Overview')
  await shows(page, 'Files and backups', /every hour for 1 day.*every day at 03:00 UTC to /)
  await shows(page, 'Health', 'Healthy, but the backup is on the same disk')
  assert.is(await page.locator('.banner').getAttribute('data-tone'), 'warn')
  assert.match(await run('status', '--check'), /^HEALTHY +but the backup is on the same disk/)
})

test.run()
