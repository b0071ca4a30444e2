/**
 * One process of the baseline: the least that a Node program must do to acknowledge a put when two
 * of three processes have synced it, and to answer a get after a round of heartbeats. It has no
 * elections, sessions, encryption or recovery, and is no design to copy. Arguments: LOG_FILE for a
 * follower, LOG_FILE FOLLOWER_PORT FOLLOWER_PORT for the leader. It listens on loopback and prints
 * its port.
 */
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { applyPuts, newFrame, readFrames } from './frames.ts'
import { Leader } from './leader.ts'
import { Log } from './log.ts'

const [logFile = '', ...followerPorts] = process.argv.slice(2)
const log = new Log(logFile)
const values = new Map<string, Buffer>()
const followers = followerPorts.map((port) => connect(Number(port), '127.0.0.1'))
const leader = followers.length === 0 ? null : new Leader(log, followers)

function acknowledge(socket: Socket, body: Buffer): void {
  const frame = newFrame(4)
  frame.writeUInt32BE(body.readUInt32BE(0), 4)
  socket.write(frame)
}

function follow(socket: Socket, body: Buffer): void {
  const isHeartbeat = body.length === 4
  if (isHeartbeat) return acknowledge(socket, body)
  log.save(body, () => {
    acknowledge(socket, body)
    applyPuts(values, body, 4)
  })
}

const server = createServer((socket) => {
  // The other end is killed when the run is over.
  socket.on('error', () => {})
  readFrames(socket, (body) => (leader ? leader.request(socket, body) : follow(socket, body)))
})
server.listen(0, '127.0.0.1', () => console.log((server.address() as AddressInfo).port))
