/**
 * `raft-p2p ready`: asks `/readyz` of the nodes of this machine or container, at whatever port and
 * scheme they listen. For health checks.
 */

import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { advice, onCluster } from '../../base/pure/advice.ts'
import { localNodes } from '../../client/locate/find-cluster.ts'
import { runsInOtherContainer } from '../../directory/pid-namespace.ts'
import { CommandError, type Run, report } from '../command.ts'
import { timeoutOf } from '../connect/with-client.ts'

/**
 * The default address, tried when no node is found. A node with `--data` cannot be found if it was
 * unable to record its directory in the user's default data folder.
 */
const UNRECORDED_URL = 'ws://127.0.0.1:7700'

export const checkReady: Run = async (invocation) => {
  const nodes = await localNodes(invocation)
  const own = nodes.flatMap(({ endpoint }) =>
    endpoint === null || runsInOtherContainer(endpoint) ? [] : [endpoint.url],
  )
  const urls = nodes.length === 0 ? [UNRECORDED_URL] : own
  if (urls.length === 0) throw notReady('no node listens here')
  await Promise.all(urls.map((url) => askReadiness(url, timeoutOf(invocation))))
  return report(
    invocation,
    { ready: urls },
    urls.map((url) => `ready ${url}`),
  )
}

async function askReadiness(url: string, timeoutMs: number): Promise<void> {
  const { get } = url.startsWith('wss:') ? await import('node:https') : await import('node:http')
  // The certificate is not verified: the request holds no secret, and certificates seldom name the
  // loopback address.
  const options = {
    rejectUnauthorized: false,
    agent: false,
    signal: AbortSignal.timeout(timeoutMs),
  }
  const request = get(`${url.replace(/^ws/, 'http')}/readyz`, options)
  const [answer] = (await once(request, 'response').catch(({ message }: Error) => {
    throw notReady(`${url} does not answer: ${message}`)
  })) as [IncomingMessage]
  answer.resume()
  if (answer.statusCode !== 200) throw notReady(`${url} knows no leader, or has not caught up`)
}

function notReady(reason: string): CommandError {
  return new CommandError(
    'not-ready',
    `not ready: ${reason}`,
    advice`See why with: ${onCluster('status')}`,
  )
}
