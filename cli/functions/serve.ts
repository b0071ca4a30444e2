/** `raft-p2p serve`: runs the deployed functions beside a node. */
import { NOT_ON_BUN } from '../../node/functions/record.ts'
import { parseHostPort } from '../../node/options/config.ts'
import { EXIT, type Run, textFlag, UsageError } from '../command.ts'
import { findCluster } from '../connect/find-cluster.ts'
import { openClient, timeoutOf } from '../connect/with-client.ts'
import { harmless } from '../output/words.ts'
import { onEndingSignal } from '../signals.ts'

export const serve: Run = async (invocation) => {
  if ('Bun' in globalThis) throw new UsageError(NOT_ON_BUN)
  const text = textFlag(invocation, 'listen') ?? '127.0.0.1'
  const hasPort = /(^|:)\d+$/.test(text)
  const listen = parseHostPort(hasPort ? text : `${text}:0`, null)
  if (listen === null) throw new UsageError(`--listen takes HOST or HOST:PORT, not "${text}"`)
  const { FunctionHost } = await import('../../node/functions/host.ts')
  const { urls, tls = {} } = await findCluster(invocation)
  const { io } = invocation
  const log = (name: string, line: string): void => {
    io.stdout.write(`${name}: ${harmless(line, 'layout')}\n`)
  }
  const how = { role: 'admin', timeoutMs: timeoutOf(invocation), followLeader: false } as const
  const connect = async () => openClient({ ...(await findCluster(invocation)), ...how })
  const host = new FunctionHost({ connect, urls, tls, log })
  try {
    const url = await host.start({ host: listen.host, port: hasPort ? listen.port : null })
    io.stdout.write(`functions are served at ${url}/fn/<name>/\n`)
    await new Promise<void>((resolve) => {
      onEndingSignal(() => resolve())
      // The node that has started this process has ended, perhaps by kill -9.
      process.once('disconnect', resolve)
      if (process.send !== undefined && !process.connected) resolve()
    })
    return EXIT.ok
  } finally {
    await host.close()
  }
}
