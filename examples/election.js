// Several copies, one leader: start this in several terminals, and end the one that leads with
// Ctrl-C.
import { once } from 'node:events'
import { connect } from 'raft-p2p/client'

const db = await connect(process.env.RAFT_P2P_CONNECT ?? 'ws://127.0.0.1:7700')
const stop = new AbortController()
process.once('SIGINT', () => stop.abort())

async function watch() {
  for await (const leader of db.elected('example')) console.log('leader:', leader?.value ?? 'none')
}
watch().catch(() => {})

const office = await db.elect('example', `process ${process.pid}`, { signal: stop.signal })
console.log('this process leads')
if (!office.signal.aborted) await once(office.signal, 'abort')
await office.resign()
db.close()
