// The package unstorage, as Nitro and Nuxt use it, with values that all copies of an app share, and
// with news of each change.
import { connect } from 'raft-p2p/client'
import { unstorageDriver } from 'raft-p2p/unstorage'
import { createStorage } from 'unstorage'

const db = await connect(process.env.RAFT_P2P_CONNECT ?? 'ws://127.0.0.1:7700')
const storage = createStorage({ driver: unstorageDriver(db) })

const changed = new Promise((resolve) => {
  storage
    .watch((event, key) => resolve(`${event} ${key}`))
    .then(() => storage.setItem('users:7', { name: 'Ada' }))
})
console.log(await changed)
console.log(await storage.getItem('users:7'))
await storage.dispose()
db.close()
