/** The projects of the guide, as they are printed there, and the page of its chat. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { eventually, ROOT, temporaryDirectory } from '../../../support/process/harness.ts'
import { writeFiles } from '../../../support/project-files.ts'

export const guide = readFileSync(join(ROOT, 'docs/guide/stateful.md'), 'utf8')

/** Writes the files that the guide prints below this heading into a new folder. */
export function projectOfGuide(heading: string): string {
  const section = guide.split(/^## /m).find((one) => one.startsWith(heading)) ?? ''
  const files = [...section.matchAll(/Write `(.+)`:\n\n```\w+\n([\s\S]+?)```\n/g)]
  return writeFiles(temporaryDirectory(), Object.fromEntries(files.map((match) => match.slice(1))))
}

export const chatProject = () => projectOfGuide('A chat')

export const shows = (page: Page, text: string) =>
  eventually(text, async () => (await page.textContent('pre')) === text)

export async function say(page: Page, text: string): Promise<void> {
  await page.fill('input', text)
  await page.press('input', 'Enter')
}
