/**
 * Serves the dashboard (docs/guide/dashboard.md). It is served without authentication, so neither
 * the file nor a header may say anything about the cluster.
 */
import { createHash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { embedded } from '../../../base/embedded.ts'
import type { Exchange } from './wire/exchange.ts'

interface Page {
  readonly headers: Readonly<Record<string, string>>
  readonly body: Uint8Array
}

/**
 * The fallback page, since an application that bundles the node may leave the dashboard's file out.
 */
const WITHOUT_FILE: Page = {
  headers: { 'content-type': 'text/plain; charset=utf-8' },
  body: Buffer.from('raft-p2p: the file of the dashboard cannot be read. See /v1/status\n'),
}

let page: Promise<Page> | null = null

export async function sendDashboard(exchange: Exchange): Promise<void> {
  page ??= readPage().catch(() => {
    page = null
    return WITHOUT_FILE
  })
  const { headers, body } = await page
  // Use `stream`: with `reply` the page would count against the read budget
  // (requests/read-scheduler.ts), which unauthenticated callers could then use up.
  exchange.stream({ headers, sizeBytes: body.length, next: (give) => give(body), close() {} })
}

async function readPage(): Promise<Page> {
  const body = embedded.dashboard
    ? Buffer.from(await embedded.dashboard())
    : await readFile(new URL('../../../web/dashboard.html', import.meta.url))
  const headers = {
    'content-type': 'text/html; charset=utf-8',
    'content-security-policy': policyFor(body.toString()),
    'x-frame-options': 'DENY',
    'referrer-policy': 'no-referrer',
  }
  return { headers, body }
}

function policyFor(html: string): string {
  const hashOf = (tag: string): string => {
    const text = new RegExp(`<${tag}[^>]*>(.*?)</${tag}>`, 's').exec(html)?.[1] ?? ''
    return `'sha256-${createHash('sha256').update(text).digest('base64')}'`
  }
  return [
    "default-src 'none'",
    `script-src ${hashOf('script')}`,
    `style-src ${hashOf('style')}`,
    'img-src data:',
    // Any host is allowed, because the page asks other members too, and a list of their addresses
    // would show them to strangers.
    'connect-src http: https: ws: wss:',
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    // Trusted Types make the browser refuse to parse any string as HTML.
    "require-trusted-types-for 'script'",
    "trusted-types 'none'",
  ].join('; ')
}
