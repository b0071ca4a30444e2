/**
 * Serves the bindings of one workerd process that lead out of it: to the cluster's keys, and to
 * other functions of this host.
 */
import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Duplex } from 'node:stream'
import type { Client } from '../../../client/client.ts'
import type { Gate } from '../../../hosting/gate.ts'
import { HttpServer, refuseOn } from '../../../hosting/http/http-server.ts'
import { refuse } from '../../../hosting/http/pass-back.ts'
import { KvNamespace } from '../../bindings/kv-namespace.ts'
import type { Running } from '../../serving/running.ts'
import { engineOf, type FunctionRecord } from '../../store/record.ts'
import { keptStores, storeText } from '../../store/workerd-bindings.ts'
import { type Plan, queueEntry, storeEntry, TARGET_HEADER } from '../config/config.ts'
import type { Target } from '../config/env.ts'
import { ClientCalls } from './client-calls.ts'
import { serveKv } from './kv.ts'

/** The functions of this host by name. */
export type Functions = ReadonlyMap<
  string,
  { readonly record: FunctionRecord; wake<T>(use: (process: Running) => T): Promise<Awaited<T>> }
>

export interface BindingsParts {
  readonly name: string
  readonly targets: Plan['targets']
  readonly functions: Functions
  /**
   * A call may carry data that the process has read, so like an answer it is held back while that
   * data may be stale (hosting/gate.ts).
   */
  readonly gate: Gate | undefined
  readonly openClient: () => Client
  readonly log: (line: string) => void
}

/**
 * Listens on a Unix socket. Returns a function that closes it, and releases the function's locks.
 */
export async function serveBindings(path: string, parts: BindingsParts): Promise<() => void> {
  const { name, targets, functions, gate } = parts
  let opened: Client | undefined
  const client = (): Client => (opened ??= parts.openClient())
  const calls = new ClientCalls(name, client)
  const targetOf = async (id: unknown): Promise<Target | undefined> => {
    await gate?.opened()
    return targets.get(`${id}`)
  }
  const request = async (incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> => {
    const target = await targetOf(incoming.headers[TARGET_HEADER])
    if (target?.type === 'client') return calls.serve(incoming, outgoing)
    if (target?.type === 'kv')
      return serveKv(new KvNamespace(target.namespace, client), incoming, outgoing)
    return reach(functions, target, (process, entry) => process.request(incoming, outgoing, entry))
  }
  const joinSocket = (
    socket: Duplex,
    id: unknown,
    use: (process: Running, entry: string) => void,
  ): void =>
    void targetOf(id)
      .then((target) => reach(functions, target, use))
      .catch(({ message }: Error) => {
        // workerd tells the function only that the connection has failed.
        parts.log(message)
        refuseOn(socket, 502, message)
      })
  const { server } = new HttpServer({
    request: (incoming, outgoing) =>
      request(incoming, outgoing).catch((error) => fail(outgoing, error)),
    upgrade: (incoming, socket, head) =>
      joinSocket(socket, incoming.headers[TARGET_HEADER], (process, entry) =>
        process.upgrade(incoming, socket, head, entry),
      ),
    handOverFor: () => null,
    keepsCallers: true,
  })
  server.on('connect', ({ url }, socket, head) =>
    joinSocket(
      socket.on('error', () => {}),
      url,
      (process, entry) => {
        if (process.connect === undefined) throw new Error(NEEDS_WORKERD)
        process.connect(socket, head, entry)
      },
    ),
  )
  await once(server.listen(path), 'listening')
  server.on('error', () => {})
  return () => {
    server.close()
    opened?.close()
  }
}

const R2_UNAVAILABLE = 10043
const NEEDS_WORKERD =
  'RPC and named entrypoints need a function on workerd, but the binding names one on the built-in engine'

async function reach(
  functions: Functions,
  target: Target | undefined,
  use: (process: Running, entry: string) => void,
): Promise<void> {
  if (target?.type === 'queue') {
    const { queue } = target
    const consumers = [...functions.values()].filter(({ record }) =>
      record.bindings.workerd?.consumers.some((one) => one.queue === queue),
    )
    // A copy that `undo` has made of a function names the same queues, and must not get their
    // messages.
    const consumer =
      consumers.find(({ record }) => !record.stopped) ??
      consumers.find(({ record }) => record.stopped?.is === 'restoring')
    if (consumer === undefined)
      throw new Error(
        `the queue ${queue} needs a consumer, but no deployed function has it in queues.consumers`,
      )
    return consumer.wake((process) => use(process, queueEntry(queue)))
  }
  if (target?.type === 'shared') {
    const keeper = functions.get(target.keeper)
    const entry = storeEntry(target.kept)
    if (!keeper || !keptStores(keeper.record.bindings.workerd).map(storeEntry).includes(entry))
      throw new Error(
        `the ${storeText(target.kept)} is kept by the function ${target.keeper}, which must be deployed with that binding`,
      )
    return keeper.wake((process) => use(process, entry))
  }
  if (target?.type !== 'function')
    throw new Error('a service binding takes fetch and RPC calls, but not connect()')
  const called = functions.get(target.name)
  if (called === undefined)
    throw new Error(`the binding needs the function ${target.name}, which is not deployed`)
  if (target.entry !== 'default' && engineOf(called.record) !== 'workerd')
    throw new Error(NEEDS_WORKERD)
  return called.wake((process) => use(process, target.entry))
}

/**
 * workerd builds the error of a KV call from the status line, and that of a queue or of R2 from a
 * header.
 */
function fail(outgoing: ServerResponse, { message }: Error): void {
  if (outgoing.headersSent) return void outgoing.destroy()
  const [, status = '503', text = message] = /^KV \w+ failed: (\d+) (.*)/.exec(message) ?? []
  outgoing.statusMessage = text.replaceAll(/[^ -~]/g, '?')
  outgoing.setHeader('cf-queues-error-cause', outgoing.statusMessage)
  outgoing.setHeader(
    'cf-r2-error',
    JSON.stringify({ version: 1, v4code: R2_UNAVAILABLE, message: outgoing.statusMessage }),
  )
  refuse(outgoing, Number(status), text)
}
