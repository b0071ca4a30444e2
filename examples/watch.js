// Settings that all copies of an app see at once. Start it in several terminals, and change one:
// raft-p2p put settings/colour blue
import { connect } from 'raft-p2p/client'

const db = await connect(process.env.RAFT_P2P_CONNECT ?? 'ws://127.0.0.1:7700')
const stop = new AbortController()
process.once('SIGINT', () => stop.abort())

const text = (bytes) => new TextDecoder().decode(bytes)
const settings = new Map()
try {
  // First the present values, then each change: once, in order, and without a gap.
  for await (const event of db.watch('settings/', { initial: true, signal: stop.signal })) {
    if (event.type === 'put') settings.set(text(event.key), text(event.value))
    else settings.delete(text(event.key))
    console.log(Object.fromEntries(settings))
  }
} catch (error) {
  if (!stop.signal.aborted) throw error
}
db.close()
