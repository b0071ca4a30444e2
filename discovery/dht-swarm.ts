/**
 * Runs Hyperswarm. It reaches peers behind NATs, where an address from the DHT alone
 * is of no use. A stream has one of two uses, and the dialling end's first bytes tell which. An
 * HTTP GET for a WebSocket makes the stream the carrier of a link (punches.ts). A node without
 * hole-punched links, as with `--no-punch`, sends an introduction instead: one line of JSON that
 * says where its WebSocket listens. It gets such a line back. Nothing else is accepted, and a peer
 * is not trusted just because it knows the discovery key.
 */
import type { Duplex } from 'node:stream'
import b4a from 'b4a'
import { decodeJsonObject } from '../base/json.ts'
import { isHintUrl, isHostIPv4, isPort, urlOf } from './addresses.ts'
import type { HyperDhtNode, KeyPair, Swarm, SwarmClass, SwarmStream } from './hyperdht-types.ts'
import { SwarmSocket } from './swarm-socket.ts'

const LINE_BYTES_MAX = 4096
const URLS_MAX = 8
/**
 * Hyperswarm's `maxPeers`, its limit of connections. A cluster needs a few; each idle one costs a
 * keep-alive every 5 s.
 */
const PEERS_MAX = 32
/** The limit of streams that have not sent their first bytes yet, and how long they may take. */
const SILENT_MAX = 64
const SILENT_MS = 15_000
/** HyperDHT keeps this many DHT nodes that relay incoming handshakes to this node. */
const RELAYS = 3
/**
 * HyperDHT drops a `refresh` that comes while it searches for relays or takes itself for offline,
 * and then stays without any for five minutes. So the call is repeated at this interval.
 */
const NO_RELAY_MS = 3000

export interface SwarmOptions {
  readonly client: HyperDhtNode
  readonly keyPair: KeyPair
  readonly topic: Uint8Array
  /** What this node says about itself, asked anew for each stream. */
  introduction(): Introduction
  /**
   * Called when a peer has proved `nodeKey` and introduced itself. `urls` has those that it named,
   * plus one made from the stream's remote address.
   */
  introduced(nodeKey: string, urls: readonly string[]): void
  /**
   * Takes the streams that ask for a link. With null, this node has no hole-punched links, and
   * dials its peers for their introductions.
   */
  readonly accept: ((socket: Duplex) => void) | null
}

export interface Introduction {
  readonly port: number
  readonly urls: readonly string[]
}

export interface OpenSwarm {
  /** Announces and looks up again, unless such a query is already in flight. */
  refresh(): void
  /**
   * Picks the DHT nodes that relay handshakes to this node again: after an address change
   * (`moved`), or if there are fewer than both RELAYS and `nodes`, the number of known DHT nodes.
   */
  renew(dht: { readonly nodes: number } | 'moved'): void
  /** Destroys the swarm, and with it the DHT node `client`. */
  destroy(options: { force: boolean }): Promise<void>
}

export async function openSwarm(options: SwarmOptions): Promise<OpenSwarm> {
  const { default: Hyperswarm } = await import('hyperswarm')
  const { client, keyPair, accept } = options
  const swarm: Swarm = new (Hyperswarm as SwarmClass)({ dht: client, keyPair, maxPeers: PEERS_MAX })
  const silent = new Set<SwarmStream>()
  swarm.on('connection', (stream: SwarmStream) => {
    stream.on('error', () => {})
    if (accept === null) return introduce(stream, options)
    firstBytes(stream, silent, (head) => {
      if (b4a.toString(head, 'utf8', 0, 4) === 'GET ') accept(new SwarmSocket(stream, head))
      else introduce(stream, options, head)
    })
  })
  const session = swarm.join(options.topic, { server: true, client: accept === null })
  const { server } = swarm
  let hasDht = false
  const timer = setInterval(() => {
    if (hasDht && server.relayAddresses.length === 0) server.refresh()
  }, NO_RELAY_MS).unref()
  return {
    refresh: () => void session.refresh().catch(() => false),
    renew(dht) {
      hasDht ||= dht !== 'moved'
      if (dht === 'moved' || server.relayAddresses.length < Math.min(RELAYS, dht.nodes)) {
        server.refresh()
      }
    },
    destroy({ force }) {
      clearInterval(timer)
      return swarm.destroy({ force })
    },
  }
}

function firstBytes(
  stream: SwarmStream,
  silent: Set<SwarmStream>,
  came: (head: Uint8Array) => void,
): void {
  const timer = setTimeout(() => stream.destroy(), SILENT_MS)
  const forget = (): void => {
    clearTimeout(timer)
    silent.delete(stream)
  }
  const [oldest] = silent.add(stream)
  if (silent.size > SILENT_MAX) oldest?.destroy()
  stream.once('close', forget).once('data', (head: Uint8Array) => {
    forget()
    came(head)
  })
}

function introduce(stream: SwarmStream, options: SwarmOptions, head?: Uint8Array): void {
  const nodeKey: string = b4a.toString(stream.remotePublicKey, 'hex')
  const remoteHost = stream.rawStream?.remoteHost ?? null
  let received: Uint8Array = new Uint8Array(0)
  let finished = false
  const read = (chunk: Uint8Array): void => {
    if (finished) return
    received = b4a.concat([received, chunk])
    const end = received.indexOf(0x0a)
    finished = end !== -1 || received.length > LINE_BYTES_MAX
    if (!finished) return
    const said = end === -1 ? null : parseIntroduction(received.subarray(0, end))
    received = new Uint8Array(0)
    if (said === null) {
      stream.destroy()
      return
    }
    const direct =
      remoteHost !== null && isHostIPv4(remoteHost)
        ? [urlOf({ host: remoteHost, port: said.port })]
        : []
    options.introduced(nodeKey, [...new Set([...said.urls, ...direct])])
  }
  stream.on('data', read)
  stream.write(encodeIntroduction(options.introduction()))
  if (head !== undefined) read(head)
}

export function encodeIntroduction({ port, urls }: Introduction): Uint8Array {
  return b4a.from(`${JSON.stringify({ port, urls: urls.slice(0, URLS_MAX) })}\n`)
}

/**
 * Returns null unless the line is JSON `{port, urls}` within the size limit. Invalid and surplus
 * URLs are dropped.
 */
export function parseIntroduction(line: Uint8Array): Introduction | null {
  const { port, urls } = line.length > LINE_BYTES_MAX ? {} : (decodeJsonObject(line) ?? {})
  if (!isPort(port) || !Array.isArray(urls)) return null
  return { port, urls: urls.slice(0, URLS_MAX).filter(isHintUrl) }
}
