/** The chat of the guide, as it is printed there, and its page. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { eventually, ROOT, temporaryDirectory } from '../../../support/process/harness.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { partsOf } from '../../package/pages.ts'

export const guide = readFileSync(join(ROOT, 'docs/guide/durable-objects.md'), 'utf8')

/** Writes the files that the guide prints into a new folder. */
export function chatProject(): string {
  const files = partsOf(guide).flatMap(({ file }) => (file ? [[file.name, file.text]] : []))
  return writeFiles(temporaryDirectory(), Object.fromEntries(files))
}

export const shows = (page: Page, text: string) =>
  eventually(text, async () => (await page.textContent('pre')) === text)

export async function say(page: Page, text: string): Promise<void> {
  await page.fill('input', text)
  await page.press('input', 'Enter')
}
