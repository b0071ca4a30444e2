/**
 * The process of one load. It logs `ready`, starts at the first input on stdin, and logs `done`.
 * Its parent kills it.
 */
import { once } from 'node:events'
import { GrpcClient } from '../../test/support/grpc.ts'
import { messageOf } from './calls.ts'
import { workload } from './loads.ts'

const [name = '', url = '', keys, windowMs] = process.argv.slice(2)
const load = workload(Number(keys)).loads[name]
if (load === undefined) throw new Error(`not a load: ${name}`)
const log = (event: object) => console.error(JSON.stringify(event))

log({ event: 'ready' })
await once(process.stdin, 'data')
const client = new GrpcClient(url)
const endMs = performance.now() + Number(windowMs)
try {
  let runs = 0
  let outcome: string
  do {
    outcome = await load.run(client, url)
    runs++
  } while (!load.runsOnce && performance.now() < endMs)
  log({ event: 'done', outcome: `${runs} x ${outcome}` })
} catch (error) {
  log({ event: 'done', failure: messageOf(error) })
}
