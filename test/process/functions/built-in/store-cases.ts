/**
 * KV and static assets. workerd has neither by itself, so the reference is Cloudflare's simulator,
 * Miniflare. It is too large to install for this, so its answers are recorded:
 * `MINIFLARE=<its folder> npm run test:all -- workerd` records them again.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { ROOT, temporaryDirectory } from '../../../support/process/harness.ts'
import { type Call, Caller } from './caller.ts'
import type { Case } from './cases.ts'

const ANSWERS = join(ROOT, 'test/fixtures/workers/miniflare-answers.json')
const FILES = {
  'index.html': '<p>home',
  'about.html': '<p>about',
  'docs/index.html': '<p>docs',
  'style.css': 'p {}',
  'app.js': 'go()',
  'data.json': '{}',
  'logo.svg': '<svg/>',
  'dot.png': 'png',
  'é b.txt': 'text',
  _headers: '/docs/*\n  X-Frame-Options: DENY\n',
  _redirects: '/old/* /docs/:splat 301\n',
}

export function assetsFolder(): string {
  const folder = temporaryDirectory()
  for (const [path, text] of Object.entries(FILES)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    writeFileSync(join(folder, path), text)
  }
  return folder
}

function assets(route: string, ...calls: (string | Call)[]): Case {
  return (caller) =>
    Promise.all(
      calls.map(async (call) => {
        const given = typeof call === 'string' ? { path: call } : call
        const { status, headers, body } = await caller.ask(route, given)
        const shown = ['content-type', 'cache-control', 'x-frame-options'].map(
          (name) => headers[name],
        )
        const to = `${headers.location ?? ''}`.replace(/\?.*/, '')
        return [status, ...shown, to, 'etag' in headers && 'etag', body].filter(Boolean).join(' | ')
      }),
    )
}

const KV = ['types', 'values', 'metadata', 'expiry', 'delete', 'list', 'bulk', 'refusals']

export const STORE: Readonly<Record<string, Case>> = {
  ...Object.fromEntries(
    KV.map((name): [string, Case] => [
      `KV: ${name}`,
      async (caller) => JSON.parse((await caller.ask(name, { path: 'kv' })).body),
    ]),
  ),
  'assets: content types': assets(
    '',
    '',
    'style.css',
    'app.js',
    'data.json',
    'logo.svg',
    'dot.png',
  ),
  'assets: paths of pages': assets(
    '',
    'about',
    'about.html',
    'about/',
    'docs',
    'docs/',
    'index.html',
  ),
  'assets: an encoded name': assets('', '%C3%A9%20b.txt'),
  'assets: other paths go to the function': assets('', 'missing', '_headers'),
  'assets: HEAD and POST': assets(
    '',
    { path: 'app.js', method: 'HEAD' },
    { path: 'app.js', body: '' },
  ),
  'assets: _redirects': assets('', 'old/page'),
  async 'assets: ETag'(caller) {
    const { etag } = (await caller.ask('', { path: 'app.js' })).headers
    const calls = [`${etag}`, `W/${etag}`, '"other"'].map((tag) => ({
      path: 'app.js',
      headers: { 'if-none-match': tag },
    }))
    return assets('', ...calls)(caller)
  },
  'assets: the binding': assets('binding', 'missing'),
  'assets: the binding finds nothing': assets('passed', 'missing'),
}

/** By the name of the case. */
export async function miniflareAnswers(
  compatibilityDate: string,
): Promise<Record<string, unknown>> {
  if (process.env.MINIFLARE) await record(process.env.MINIFLARE, compatibilityDate)
  return JSON.parse(readFileSync(ANSWERS, 'utf8'))
}

async function record(installed: string, compatibilityDate: string): Promise<void> {
  const { Miniflare } = createRequire(import.meta.url)(installed)
  const miniflare = new Miniflare({
    host: '127.0.0.1',
    port: 0,
    // Else it downloads `request.cf`.
    cf: false,
    telemetry: { enabled: false },
    name: 'store',
    modules: true,
    script: readFileSync(join(ROOT, 'test/fixtures/workers/store.js'), 'utf8'),
    compatibilityDate,
    kvNamespaces: ['KV'],
    assets: {
      directory: assetsFolder(),
      binding: 'ASSETS',
      routerConfig: { has_user_worker: true },
    },
  })
  const caller = new Caller(Number((await miniflare.ready).port))
  const answers: Record<string, unknown> = {}
  for (const [name, run] of Object.entries(STORE)) answers[name] = await run(caller)
  caller.close()
  await miniflare.dispose()
  writeFileSync(ANSWERS, `${JSON.stringify(answers, null, 2)}\n`)
}
