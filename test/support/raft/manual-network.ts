/** The network that a test moves by hand, under raft-cluster.ts and raft-replicas.ts. */
import type { Save } from '../../../node/raft/ready.ts'
import type { PeerId } from '../../../node/raft/types.ts'

const ROUNDS_MAX = 10_000

interface Endpoint {
  readonly name: string
  readonly peer: PeerId
  readonly up: boolean
  readonly saving: Save | null
  readonly slowDisk: boolean
}

interface Addressed {
  readonly from: PeerId
  readonly to: PeerId
}

interface Network<Node, Flight> {
  readonly nodes: readonly Node[]
  readonly cut: Set<string>
  flights: Flight[]
  held: Flight[]
  hold: ((flight: Flight) => boolean) | null
  drain(node: Node): boolean
  finishSave(node: Node): void
  deliver(flight: Flight): void
}

export function nodeNamed<Node extends Endpoint>(nodes: readonly Node[], name: string): Node {
  const found = nodes.find((node) => node.name === name)
  if (found === undefined) throw new Error(`no node ${name}`)
  return found
}

/** Returns the node that receives the flight now, or null if the flight is lost or held. */
export function route<Node extends Endpoint, Flight extends Addressed>(
  network: Network<Node, Flight>,
  flight: Flight,
): Node | null {
  const to = network.nodes.find((node) => node.peer === flight.to)
  const from = network.nodes.find((node) => node.peer === flight.from)
  if (to === undefined || from === undefined || !to.up) return null
  if (network.cut.has(`${from.name}>${to.name}`)) return null
  if (!network.hold?.(flight)) return to
  network.held.push(flight)
  return null
}

export function release<Flight>(network: Network<Endpoint, Flight>): void {
  const late = network.held
  network.hold = null
  network.held = []
  for (const flight of late) network.deliver(flight)
}

export function isolate<Flight>({ nodes, cut }: Network<Endpoint, Flight>, name: string): void {
  for (const other of nodes) {
    if (other.name !== name) cut.add(`${name}>${other.name}`).add(`${other.name}>${name}`)
  }
}

export function settle<Flight>(network: Network<Endpoint, Flight>): void {
  for (let round = 0; round < ROUNDS_MAX; round++) {
    let moved = false
    for (const node of network.nodes) {
      if (network.drain(node)) moved = true
      if (node.saving !== null && !node.slowDisk) {
        network.finishSave(node)
        moved = true
      }
    }
    const { flights } = network
    network.flights = []
    for (const flight of flights) network.deliver(flight)
    if (!moved && flights.length === 0) return
  }
  throw new Error('the cluster does not settle')
}
