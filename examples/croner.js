// A job of the package croner, each second on one of all copies of this program. Start it several
// times.
import { Cron } from 'croner'
import { connect } from 'raft-p2p/client'

const db = await connect(process.env.RAFT_P2P_CONNECT ?? 'ws://127.0.0.1:7700')
const stop = new AbortController()
process.once('SIGINT', () => stop.abort())

// All copies must mean the same ticks: name the time zone.
const ticks = new Cron('* * * * * *', { timezone: 'Europe/Paris' })
const work = ({ at }) => console.log('tick', at.toISOString())
await db.schedule('croner', ticks, work, { signal: stop.signal })
db.close()
