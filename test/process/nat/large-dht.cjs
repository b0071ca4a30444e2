/**
 * A stand-in for the public DHT: 200 nodes on 10.78.0.1. Once it has formed, a quarter of them die,
 * and the others get slow and lose packets. It prints three bootstrap nodes, of which two are dead,
 * and then each outside address that offers itself as a storage node. A line on stdin, `HOST MS`,
 * sets the delay for that host.
 */
const HyperDHT = require('hyperdht')

const host = '10.78.0.1'
const portOf = (index) => 20_000 + index
const delays = new Map()

process.stdin.on('end', process.exit).on('data', (line) => {
  const [from, ms] = String(line).split(' ')
  delays.set(from, Number(ms))
})

async function main() {
  const nodes = []
  for (let index = 0; index < 200; index++) {
    const bootstrap = index === 0 ? [] : [`${host}:${portOf(0)}`]
    nodes.push(HyperDHT.bootstrapper(portOf(index), host, { host, bootstrap }))
    await nodes[index].fullyBootstrapped()
  }
  for (const [index, node] of nodes.entries()) {
    const receive = node.io.onmessage.bind(node.io)
    const { serverSocket } = node.io
    serverSocket.removeAllListeners('message').on('message', (bytes, from) => {
      // The dead still answer the other DHT nodes, so that they stay in the routing tables.
      if (from.host === host) return receive(serverSocket, bytes, from)
      if (index % 4 === 1 || Math.random() < 0.05) return
      const delayMs = delays.get(from.host) ?? 100 + ((index * 37) % 400)
      setTimeout(receive, delayMs, serverSocket, Buffer.from(bytes), from)
    })
    node.on('add-node', (added) => added.host === host || console.log(`stores ${added.host}`))
  }
  console.log([1, 5, 0].map((index) => `${host}@${host}:${portOf(index)}`).join())
}

void main()
