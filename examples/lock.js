// One at a time: start this in several terminals. Kill one that is inside, and the next one enters
// after its lease.
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'raft-p2p/client'

const db = await connect(process.env.RAFT_P2P_CONNECT ?? 'ws://127.0.0.1:7700')

await db.lock('example', async ({ token, signal }) => {
  console.log(`inside, with token ${token}`)
  // Give the signal to all that takes long. It aborts when this process can no longer prove that it
  // holds the lock.
  await sleep(500, null, { signal })
})
console.log('outside')
db.close()
