/** Headless Chromium from PATH, for the tests of pages. It can reach only this machine. */
import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import axe from 'axe-core'
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core'
import { suite } from 'uvu'

const WAIT_MS_MAX = 60_000

const executablePath = ['chromium', 'chromium-browser', 'google-chrome']
  .flatMap((name) => (process.env.PATH ?? '').split(delimiter).map((folder) => join(folder, name)))
  .find((path) => existsSync(path))

export const hasBrowser = executablePath !== undefined

let browser: Promise<Browser> | null = null

/** A suite that closes the browser at its end. Without a browser it runs nothing, and says so. */
export function browserSuite(name: string): ReturnType<typeof suite> {
  const tests = suite(name)
  tests.after(closeBrowser)
  if (hasBrowser) return tests
  console.log('SKIP no browser is installed here')
  return Object.assign(tests, { run: suite(name).run })
}

export interface OpenPage {
  readonly page: Page
  /** Grows with each uncaught error and each error on the console. */
  readonly errors: readonly string[]
}

/** Each page has storage of its own. All pages share one browser, which the first page starts. */
export async function openPage(
  url: string,
  options: BrowserContextOptions = {},
): Promise<OpenPage> {
  if (executablePath === undefined) throw new Error('no browser is installed here')
  browser ??= chromium.launch({
    executablePath,
    args: [
      '--disable-background-networking',
      '--disable-gpu',
      '--no-proxy-server',
      // 10.77.0.* are the hosts of process/netns.ts.
      '--host-resolver-rules=MAP *.test 127.0.0.1, MAP *.localhost 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost, EXCLUDE 10.77.0.*',
    ],
  })
  const page = await (await browser).newPage(options)
  const errors: string[] = []
  page.setDefaultTimeout(WAIT_MS_MAX)
  page.on('pageerror', (error) => errors.push(error.stack ?? error.message))
  page.on('console', (line) => line.type() === 'error' && errors.push(line.text()))
  await page.goto(url)
  return { page, errors }
}

export async function closeBrowser(): Promise<void> {
  const closing = browser
  browser = null
  await (await closing)?.close()
}

/** The serious and critical findings of axe in the page as it is now, one line each. */
export async function axeFindings(page: Page): Promise<string[]> {
  // A Content-Security-Policy would refuse a script element.
  await page.evaluate(axe.source)
  const violations = await page.evaluate<axe.Result[]>(
    "axe.run({ resultTypes: ['violations'] }).then((results) => results.violations)",
  )
  return violations
    .filter(({ impact }) => impact === 'serious' || impact === 'critical')
    .flatMap(({ id, nodes }) => nodes.map((node) => `${id}: ${node.html} ${node.failureSummary}`))
}
