/** `raft-p2p serve`: runs the deployed functions beside a node. */

import { Socket } from 'node:net'
import { join } from 'node:path'
import { parseDurationMs } from '../../base/duration.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { isExposed } from '../../client/connection/addresses.ts'
import { findCluster } from '../../client/locate/find-cluster.ts'
import { APPLICATION_FOLDER, dataRoot } from '../../directory/directory.ts'
import { FUNCTIONS_FOLDER } from '../../directory/file-names.ts'
import { servedAt } from '../../functions/host/shared-port.ts'
import { parseHostPort } from '../../options/addresses.ts'
import { EXIT, type Run, switchFlag, textFlag, UsageError } from '../command.ts'
import { openClient, timeoutOf } from '../connect/with-client.ts'
import { tuneV8ForServer } from '../node/v8-flags.ts'
import { onEndingSignal } from '../signals.ts'
import { takeHandover } from './handover.ts'
import { hostSettings } from './host-settings.ts'
import { logRepairer } from './log-repairer.ts'

export const serve: Run = async (invocation) => {
  const idle = textFlag(invocation, 'idle')
  const idleMs = idle === null ? undefined : parseDurationMs(idle)
  if (idleMs === null) throw new UsageError(`--idle takes a duration such as 30s, not "${idle}"`)
  const proxies = textFlag(invocation, 'trust-proxy')?.split(',') ?? []
  const unconfined = switchFlag(invocation, 'unconfined')
  const settings = hostSettings({ proxies, idleMs, unconfined }, '--')
  const text = textFlag(invocation, 'listen') ?? '127.0.0.1'
  const hasPort = /(^|:)\d+$/.test(text)
  const listen = parseHostPort(hasPort ? text : `${text}:0`, null)
  if (listen === null) throw new UsageError(`--listen takes HOST or HOST:PORT, not "${text}"`)
  const { listener, caller, wasEmpty } = takeHandover()
  tuneV8ForServer()
  const { FunctionHost } = await import('../../functions/host/host.ts')
  const { urls, tls = {}, local } = await findCluster(invocation)
  const exposed = local === undefined && urls.find(isExposed)
  if (exposed && !switchFlag(invocation, 'clear-text'))
    throw new UsageError(
      `the apps would send their tokens and data to ${exposed} in clear text`,
      'Run this beside a node, connect with wss://, or allow it with --clear-text',
    )
  const { io } = invocation
  const log = (name: string, line: string): void => {
    io.stdout.write(`${name}: ${escapeControls(line, 'layout')}\n`)
  }
  const how = { role: 'admin', timeoutMs: timeoutOf(invocation), followLeader: false } as const
  const connect = async () => openClient({ ...(await findCluster(invocation)), ...how })
  const spareFolder = join(dataRoot(io.env), APPLICATION_FOLDER, FUNCTIONS_FOLDER)
  const data = textFlag(invocation, 'data')
  const mend = logRepairer(data === null ? [] : ['--data', data], log)
  const host = new FunctionHost({
    connect,
    mend,
    spareFolder,
    urls,
    tls,
    log,
    wasEmpty,
    ...settings,
  })
  try {
    // The IPC channel closes when the node that started this process ends, even by kill -9.
    const orphaned = new Promise<void>((resolve) => {
      process.once('disconnect', () => resolve())
      if (process.send !== undefined && !process.connected) resolve()
    })
    const started = host.start({
      host: listen.host,
      port: hasPort ? listen.port : null,
      fd: listener,
    })
    const url = await Promise.race([started, orphaned])
    if (url === undefined) return EXIT.ok
    if (caller !== undefined) host.adopt(new Socket({ fd: caller }))
    // If the node has opened the port and passed it on, it has already printed the address.
    if (listener === undefined) io.stdout.write(`${servedAt(url)}\n`)
    await Promise.race([orphaned, new Promise((resolve) => onEndingSignal(resolve))])
    return EXIT.ok
  } finally {
    await host.close()
  }
}
