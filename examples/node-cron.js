// Jobs of the package node-cron, each second on one of all copies of this program. Start it several
// times.
import cron from 'node-cron'
import { connect } from 'raft-p2p/client'
import { runCoordinator } from 'raft-p2p/cron'

const db = await connect(process.env.RAFT_P2P_CONNECT ?? 'ws://127.0.0.1:7700')
cron.setRunCoordinator(runCoordinator(db))

const work = ({ date }) => console.log('tick', date.toISOString())
cron.schedule('* * * * * *', work, { name: 'example', distributed: true })

process.once('SIGINT', async () => {
  await cron.shutdown()
  db.close()
})
