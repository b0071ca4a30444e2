// A process that was frozen may go on without its lock. What the lock protects refuses it, because
// its token is old.
import { connect } from 'raft-p2p/client'

/** Stands for a table or a device. All it has to do is to remember the highest token. */
const account = {
  balance: 100,
  token: 0,
  write(balance, token) {
    if (token < this.token) return `refused: token ${token} is older than ${this.token}`
    this.balance = balance
    this.token = token
    return `written: ${balance}`
  },
}

const db = await connect(process.env.RAFT_P2P_CONNECT ?? 'ws://127.0.0.1:7700')

const old = await db.lock('account/7', ({ token }) => token)
await db.lock('account/7', ({ token }) => console.log('new holder,', account.write(90, token)))
console.log('old holder,', account.write(80, old))

// Keys of the cluster need no token. The transaction looks whether the lock is still held.
const late = await db.lock('account/8', async ({ proof }) => {
  const inTime = await db.txn({ if: [proof], do: [['put', 'balance/8', '90']] })
  console.log('in time:', inTime.succeeded)
  return proof
})
const tooLate = await db.txn({ if: [late], do: [['put', 'balance/8', '80']] })
console.log('too late:', tooLate.succeeded)
db.close()
