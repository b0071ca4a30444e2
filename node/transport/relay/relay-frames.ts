/**
 * The frames of relaying (docs/internals/links.md). A *circuit* is a byte stream between two nodes
 * that a third node, the relay, forwards. They travel only on links that are not relayed
 * themselves, also before founding.
 */
import {
  checked,
  type Field,
  type FrameOf,
  flag,
  hex,
  oneOf,
  rest,
  u32,
} from '../../raft/fields.ts'

export const NEIGHBOURS_MAX = 128
/**
 * The flow-control window, which is how many unread bytes one end of a circuit may send: initially,
 * and at most after the relay has enlarged it.
 */
export const FIRST_WINDOW_BYTES = 128 * 1024
export const CIRCUIT_WINDOW_BYTES = 2 * 1024 * 1024
export const CIRCUIT_BODY_BYTES_MAX = 64 * 1024
/**
 * Counted for each `data` frame besides its body, so that the window also bounds the memory of many
 * small frames.
 */
export const DATA_COST_BYTES = 256

const KEY_BYTES = 32
const nodeKey = hex(KEY_BYTES)

const nodeKeys: Field<readonly string[]> = {
  bytes: (all) => all.length * KEY_BYTES,
  write: (into, all) => {
    for (const one of all) nodeKey.write(into, one)
  },
  read: (from, before) => {
    const all: string[] = []
    // Keys beyond NEIGHBOURS_MAX are left as trailing bytes, which makes the frame malformed.
    while (from.at < from.end && all.length < NEIGHBOURS_MAX) all.push(nodeKey.read(from, before))
    return all
  },
}

const circuitFields = {
  /** The far end: the receiver in `toRelay`, the sender in `fromRelay`. */
  peerKey: nodeKey,
  /** Chosen by the end that opens the circuit. */
  circuitId: u32,
  /** Whether this frame comes from the end that opened the circuit. */
  isOpener: flag,
  /**
   * `close`: the far end has closed the circuit, or its last link to the relay was closed, reset or
   * timed out. `break`: the circuit has ended for any other reason, such as a dropped frame or a
   * refusal by the relay.
   */
  event: oneOf(['open', 'data', 'credit', 'close', 'break']),
  /** In a `credit` frame, how many more bytes its receiver may send. */
  creditBytes: u32,
  body: checked(
    rest,
    (body) => body.length <= CIRCUIT_BODY_BYTES_MAX,
    'a circuit frame is too long',
  ),
}

export const RELAY_FRAMES = {
  /** The nodes to which the sender relays. It replaces the previous list. */
  neighbours: { code: 8, fields: { nodeKeys } },
  toRelay: { code: 9, fields: circuitFields },
  fromRelay: { code: 10, fields: circuitFields },
}

export type RelayFrame = FrameOf<typeof RELAY_FRAMES>
export type CircuitFrame = Exclude<RelayFrame, { type: 'neighbours' }>
/** A circuit frame without the fields that identify the circuit. */
export type CircuitMessage = Pick<CircuitFrame, 'event' | 'creditBytes' | 'body'>

const NO_BODY = new Uint8Array(0)

export function signal(event: CircuitFrame['event'], creditBytes = 0): CircuitMessage {
  return { event, creditBytes, body: NO_BODY }
}

/**
 * The answer to a frame of a circuit that is refused or unknown; null if the frame ends the circuit
 * anyway.
 */
export function refusalOf(frame: CircuitFrame): CircuitFrame | null {
  if (frame.event === 'close' || frame.event === 'break') return null
  const type = frame.type === 'toRelay' ? 'fromRelay' : 'toRelay'
  return { ...frame, ...signal('break'), type, isOpener: !frame.isOpener }
}

/** The links over which circuits run. A neighbour is a node for which `has` is true. */
export interface Neighbours {
  /** There is a link to the node that is not relayed, and the node knows these frames. */
  has(nodeKey: string): boolean
  /** Returns false when the frame was dropped. */
  send(nodeKey: string, frame: RelayFrame): boolean
  isMember(nodeKey: string): boolean
}
