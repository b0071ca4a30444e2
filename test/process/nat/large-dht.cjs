/**
 * The process behind large-dht.ts: many real HyperDHT nodes, some dead and the others slow. Its
 * argument is their settings as JSON. It prints three bootstrap nodes, and then answers each line
 * of its input, a JSON array with a name from `calls` and the arguments, with a line of JSON.
 *
 * A node is only a socket until it is first asked, and is given its routing table instead of
 * searching for one. So a thousand nodes start within a second, and the dead stay in the tables.
 */
const { createSocket } = require('node:dgram')
const { EventEmitter, once } = require('node:events')
const { createInterface } = require('node:readline')
const HyperDHT = require('hyperdht')
const peer = require('dht-rpc/lib/peer.js')

const { hosts, size, deadEach, deadBootstrap, loss, rttMs } = JSON.parse(process.argv[2])
const HEADER_BYTES = 28
const BOOTSTRAP_NODES = 3
/** The first byte of dht-rpc's responses. Bytes 4 to 7 are the address that the sender saw. */
const RESPONSE = 0b10011
const COMMANDS = ['handshake', 'punch', 'findPeer', 'lookup', 'announce', 'unannounce']
const visitors = new Map()

const nodes = Array.from({ length: size }, (_, index) => {
  const host = hosts[index % hosts.length]
  const port = 20_000 + index
  const isBootstrap = index < BOOTSTRAP_NODES
  const node = {
    ...{ host, port, id: peer.id(host, port), socket: createSocket('udp4').bind(port, host) },
    isDead: isBootstrap ? index < deadBootstrap : index % deadEach === 0,
    rttMs: rttMs[0] + (isBootstrap ? 0 : (index * 37) % (rttMs[1] - rttMs[0])),
  }
  node.socket.on('message', (bytes, from) => {
    carry(node, from.address, bytes, async () => {
      node.started ??= start(node)
      const { io } = await node.started
      io.serverSocket.emit('message', bytes, { host: from.address, port: from.port })
    })
  })
  return node
})

/** Returns what is known of an address outside the DHT. */
function visitor(host) {
  if (!visitors.has(host)) {
    const requests = Object.fromEntries(COMMANDS.map((name) => [name, 0]))
    visitors.set(host, { bytes: 0, packets: 0, requests, isStoring: false })
  }
  return visitors.get(host)
}

/** Counts a packet in either direction, and delivers it late or never. */
function carry(node, host, bytes, deliver) {
  const other = visitor(host)
  other.bytes += bytes.length + HEADER_BYTES
  other.packets++
  if (!node.isDead && Math.random() >= loss) setTimeout(deliver, (other.rttMs ?? node.rttMs) / 2)
}

async function start(node) {
  const send = (bytes, port, host) => {
    const copy = Buffer.from(bytes)
    if (node.reported !== undefined && copy[0] === RESPONSE) copy.set(node.reported, 4)
    carry(node, host, copy, () => node.socket.send(copy, port, host, () => {}))
  }
  const emitter = (methods) => Object.assign(new EventEmitter(), methods)
  const udx = {
    createSocket: () => emitter({ bind() {}, address: () => node, trySend: send }),
    networkInterfaces: () => [],
    watchNetworkInterfaces: () => emitter({}),
  }
  const dht = HyperDHT.bootstrapper(node.port, node.host, { udx, bootstrap: [] })
  await dht.fullyBootstrapped()
  // Without these, it would ping the nodes of its table and drop the dead.
  clearInterval(dht._tickInterval)
  dht._checks = dht._repinging = Number.POSITIVE_INFINITY
  for (let step = 1; step < size; step++) {
    const { id, host, port } = nodes[(node.port - 20_000 + step) % size]
    dht.table.add({ id, host, port })
  }
  const { onrequest } = dht.io
  dht.io.onrequest = (request, isExternal) => {
    const other = visitor(request.from.host)
    other.isStoring ||= request.from.id !== null
    if (!request.internal && request.command < COMMANDS.length)
      other.requests[COMMANDS[request.command]]++
    if (!request.internal && request.command === 0) other.firstHandshake ??= { ...other.requests }
    onrequest(request, isExternal)
  }
  node.dht = dht
  return dht
}

/** Returns the nodes that hold a record with this address in it, after the record's key. */
function holdersOf(host) {
  const address = Buffer.from(host.split('.').map(Number))
  return nodes.filter(({ dht }) => {
    const topics = [...(dht?._persistent.records._fresh.records.values() ?? [])]
    return topics.some(({ list }) => list.some(({ record }) => record.includes(address, 32)))
  })
}

const calls = {
  traffic: visitor,
  forget: (host) => visitors.delete(host),
  holders: (host) => holdersOf(host).length,
  delay: (host, ms) => Object.assign(visitor(host), { rttMs: ms }),
  misreport(host, reported) {
    const holders = holdersOf(host)
    holders[0].reported = reported.split('.').map(Number)
    return holders.length
  },
}

void once(nodes.at(-1).socket, 'listening').then(async () => {
  const named = nodes.slice(0, BOOTSTRAP_NODES).map(({ host, port }) => `${host}@${host}:${port}`)
  console.log(JSON.stringify(named))
  for await (const line of createInterface(process.stdin)) {
    const [name, ...args] = JSON.parse(line)
    console.log(JSON.stringify(calls[name](...args)))
  }
  process.exit()
})
