/**
 * One multicast DNS socket for a fixed set of interfaces. A socket for each interface would have a
 * quadratic cost, because Linux hands every packet of a group to every socket on its port,
 * whichever socket has joined the group on that interface.
 */
import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { LOOPBACK } from './addresses.ts'
import type { LanPacket } from './lan-packet.ts'

export const GROUPS = { 4: '224.0.0.251', 6: 'ff02::fb' }
export const PORT = 5353
/** RFC 6762, section 11, asks for this hop limit. */
const TTL = 255

export interface LanSocketEvents {
  /** `from` is the address of the sender, which may be this socket itself. */
  packet(kind: 'query' | 'response', packet: LanPacket, from: string): void
  failed(address: string, error: Error): void
}

/** What this file uses of a multicast-dns instance. */
interface Mdns {
  on(event: string, listener: (packet: LanPacket, from: { address: string }) => void): void
  query(packet: LanPacket, done: (error?: Error | null) => void): void
  respond(packet: LanPacket, done: (error?: Error | null) => void): void
  destroy(done: () => void): void
}

export interface LanSocket {
  /** Queues a packet for the interface with this address. It replaces a queued one of its kind. */
  send(kind: 'query' | 'respond', address: string, packet: LanPacket): void
  close(): Promise<void>
}

/**
 * Joins the group on the interfaces with these addresses. One of IPv6 also names its interface, as
 * in `fd00::1%eth0`. Throws if the port cannot be bound.
 */
export async function openLanSocket(
  family: 4 | 6,
  addresses: readonly string[],
  events: LanSocketEvents,
): Promise<LanSocket> {
  const { default: open } = await import('multicast-dns')
  const group = GROUPS[family]
  const socket = await bound(family === 4 ? '0.0.0.0' : '::', PORT)
  const holders: Socket[] = []
  const mdns = open({ socket, ip: group, bind: false, multicast: false }) as unknown as Mdns
  // A failed send is reported by its callback.
  mdns.on('error', () => {})
  for (const kind of ['query', 'response'] as const) {
    mdns.on(kind, (packet, from) => events.packet(kind, packet, from.address))
  }
  const join = async (address: string): Promise<void> => {
    try {
      socket.addMembership(group, address)
    } catch (error) {
      if (family === 6) throw error
      // Linux allows a socket 20 memberships in multicast groups, and each interface takes one. A
      // second socket, on another port, can hold a further one, and the packets still arrive at the
      // first socket.
      const holder = await bound(LOOPBACK, 0)
      holders.push(holder)
      holder.addMembership(group, address)
    }
  }
  for (const address of new Set(addresses.map(interfaceOf)))
    await join(address).catch((e) => events.failed(address, e))

  // The outgoing interface is a setting of the socket, so one packet is sent at a time.
  const queue = new Map<string, Parameters<LanSocket['send']>>()
  let isSending = false
  let isClosed = false
  const drain = async (): Promise<void> => {
    isSending = true
    for (const [id, [kind, address, packet]] of queue) {
      queue.delete(id)
      await new Promise<void>((resolve, reject) => {
        socket.setMulticastTTL(TTL)
        socket.setMulticastLoopback(true)
        socket.setMulticastInterface(interfaceOf(address))
        mdns[kind](packet, (error) => (error ? reject(error) : resolve()))
      }).catch((error) => isClosed || events.failed(address, error))
      // The socket also receives what it sends, and a burst would overflow its buffer.
      await nextTurn()
    }
    isSending = false
  }
  return {
    send(kind, address, packet) {
      queue.set(`${kind} ${address}`, [kind, address, packet])
      if (!isSending) void drain()
    },
    async close() {
      queue.clear()
      isClosed = true
      await new Promise<void>((done) => mdns.destroy(done))
      for (const holder of holders) await new Promise<void>((done) => holder.close(done))
    },
  }
}

/** Socket options name an IPv4 interface by its address, and an IPv6 one as `::%eth0`. */
export function interfaceOf(address: string): string {
  return address.replace(/^.*%/, '::%')
}

/**
 * Binds exclusively, or the workers of node:cluster would share one socket, and each packet would
 * reach only one of them. Other processes can still bind the port.
 */
async function bound(address: string, port: number): Promise<Socket> {
  const kind =
    address === '::' ? ({ type: 'udp6', ipv6Only: true } as const) : ({ type: 'udp4' } as const)
  const socket = createSocket({ ...kind, reuseAddr: port !== 0 }).on('error', () => {})
  const listening = once(socket, 'listening')
  socket.bind({ port, address, exclusive: true })
  await listening.catch((error) => {
    socket.close()
    throw error
  })
  return socket
}
