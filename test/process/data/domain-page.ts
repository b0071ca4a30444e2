/** Reads a page from a node's HTTPS port, as a browser that trusts the tests' authority does. */
import type { IncomingMessage } from 'node:http'
import { get } from 'node:https'
import { text } from 'node:stream/consumers'
import { AUTHORITY } from '../../support/network/certificate.ts'
import type { NodeProcess } from '../../support/process/harness.ts'

export async function pageAt(node: NodeProcess, host: string, path: string): Promise<string> {
  const { httpsPort } = await node.running.waitForEvent('https.listening')
  const site = { servername: host, headers: { host }, ca: AUTHORITY, agent: false }
  const answer = await new Promise<IncomingMessage>((resolve, reject) =>
    get(`https://127.0.0.1:${httpsPort}${path}`, site, resolve).on('error', reject),
  )
  return text(answer)
}
