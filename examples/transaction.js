// Several keys change together or not at all: there are two tickets, and no two buyers get the same
// one. Start it three times.
import { connect } from 'raft-p2p/client'

const db = await connect(process.env.RAFT_P2P_CONNECT ?? 'ws://127.0.0.1:7700')
await db.cas('tickets/left', null, '2')

const buyer = `process ${process.pid}`
const { succeeded, results } = await db.txn({
  if: [['tickets/left', 'value', '>', '0']],
  do: [
    ['increment', 'tickets/left', -1],
    ['put', `tickets/sold/${buyer}`, 'paid'],
  ],
})
console.log(succeeded ? `sold to ${buyer}, ${results[0].value} left` : 'sold out')
db.close()
