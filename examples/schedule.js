// A job each second, on one of all processes that run this. Start it several times, and end them in
// any order with Ctrl-C.
import { connect } from 'raft-p2p/client'

const db = await connect(process.env.RAFT_P2P_CONNECT ?? 'ws://127.0.0.1:7700')
const stop = new AbortController()
process.once('SIGINT', () => stop.abort())

const work = ({ at }) => console.log('tick', at.toISOString())
await db.schedule('example', '* * * * * *', work, { signal: stop.signal })
db.close()
