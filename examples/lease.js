// Which copies of an app run now: each has a key that goes away with it, also when it is killed.
// Start it several times.
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'raft-p2p/client'

const db = await connect(process.env.RAFT_P2P_CONNECT ?? 'ws://127.0.0.1:7700')
const stop = new AbortController()
process.once('SIGINT', () => stop.abort())

const ttlMs = 3000
const { lease } = await db.grantLease(ttlMs)
await db.put(`running/${process.pid}`, new Date().toISOString(), { lease })

while (!stop.signal.aborted) {
  await db.keepLease(lease)
  const { items } = await db.list('running/')
  console.log('running:', items.map(({ key }) => key.slice(8)).join(' '))
  await sleep(ttlMs / 3, null, { signal: stop.signal }).catch(() => {})
}
// Without this the key would stay until the lease ends by itself.
await db.revokeLease(lease)
db.close()
