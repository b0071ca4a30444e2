/**
 * A process that opens silent connections: `silent-flood.ts FROM PORT COUNT`. It says `opened` when
 * it has opened COUNT of them, and then replaces those that the node closes, a few at a time. It
 * ends with its stdin, and by itself after fifteen minutes.
 */
import { connect } from 'node:net'
import { patience } from '../patience.ts'

const LIFE_MS = 15 * 60_000
const AT_ONCE = 200
const PAUSE_MS = 100
const REPLACED_AT_ONCE = 50

const [from = '127.0.0.1', port = '0', count = '0'] = process.argv.slice(2)

function open(): Promise<void> {
  return new Promise((resolve) => {
    const socket = connect({ host: '127.0.0.1', port: Number(port), localAddress: from })
    socket.on('error', () => {})
    socket.once('connect', resolve)
    socket.once('close', () => resolve())
    // Only who reads learns of the end, and frees the descriptor.
    socket.resume()
  })
}

setTimeout(() => process.exit(0), LIFE_MS)
process.stdin.resume().on('end', () => process.exit(0))

let opened = 0
/** A connection attempt that the system repeats after a second holds up only its own row. */
async function openInARow(): Promise<void> {
  while (opened < Number(count)) {
    opened++
    await open()
  }
}

await Promise.all(Array.from({ length: AT_ONCE }, openInARow))
process.stdout.write('opened\n')
for (;;) {
  await Promise.all(Array.from({ length: REPLACED_AT_ONCE }, open))
  // A node with a tenth of a processor gets a tenth of the flood: newcomers push out clients that
  // it had no time to hear.
  await new Promise((resolve) => setTimeout(resolve, PAUSE_MS * patience()))
}
