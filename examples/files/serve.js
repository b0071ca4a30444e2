/**
 * Runs a machine of the store until a signal ends it. Its HTTP server listens on this machine
 * alone.
 */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { answer } from './routes.js'
import { FileStore } from './store.js'

/**
 * @param {{ topic: string, data?: string }} options Of the node.
 * @param {object} settings Of the store.
 * @param {{ port: number, orAnyPort: boolean }} address
 */
export async function serve(options, settings, { port, orAnyPort }) {
  // The store outlives the terminal or the program that reads its log.
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => {})
  const store = await FileStore.open(options, settings)
  const listener = (awaitsContinue) => (request, response) =>
    answer({ store, request, response, awaitsContinue })
  const server = createServer({ requestTimeout: 0 }, listener(false))
  server.on('checkContinue', listener(true))
  const listen = (at) => once(server.listen(at, '127.0.0.1'), 'listening')
  await listen(port).catch((error) => (orAnyPort ? listen(0) : Promise.reject(error)))
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => store.close())
  // Node forgets that `nohup` ignores this signal. Under `nohup`, stdout is no terminal.
  process.on('SIGHUP', () => process.stdout.isTTY && store.close())
  store.ready().then(
    () => console.log(`ready: http://127.0.0.1:${server.address().port}`),
    () => {},
  )
  const { code, reason } = await store.stopped
  if (reason !== undefined) console.error(reason)
  process.exit(code)
}
