/** The seeded values of the integrity test. */

import { createCipheriv } from 'node:crypto'
import { CHUNK_BYTES, INLINE_BYTES_MAX } from '../../../node/state/catalog/records.ts'
import type { Dice } from '../../../node/testing/dice.ts'
import { VALUE_BYTES_MAX } from '../../../protocol/protocol.ts'

const KIB = 1024

/** At each of these sizes some code changes its path or its buffer. */
const THRESHOLDS = [
  // ByteWriter copies in a loop, takes a spare buffer, and keeps one.
  ...[16, 64, 256],
  // The short length of a WebSocket frame, and the short header of a stored item.
  ...[125, 512],
  // Answers and requests that share a block, and Node's pool of buffers.
  ...[KIB, 2 * KIB, 4 * KIB],
  // A frame that is copied behind its header, and a batch of a client's requests.
  ...[4000, 8 * KIB],
  // A TLS record, an HTTP/2 frame, and a block of items.
  16 * KIB,
  // A link's first window, and a block of the watch history.
  ...[32 * KIB, 60 * KIB],
  // One read of a socket, a WebSocket frame's 16-bit length, and HTTP/2's first window.
  64 * KIB,
]
/**
 * These take most of the test's time, so a batch has only one group of them, with one size for
 * each.
 */
const LARGE_THRESHOLDS = [
  // Held Appends, a watch's credit and the high-water marks.
  [128 * KIB, 256 * KIB],
  // A log entry.
  [512 * KIB],
  // A page of a list and a client's frame, and the largest value.
  [1024 * KIB, VALUE_BYTES_MAX],
]
export const LARGE_GROUPS = LARGE_THRESHOLDS.length
/** Most thresholds count a value together with its key and headers, which take less than this. */
const OVERHEAD_BYTES_MAX = 200

export const PART_BYTES_MIN = 5 * 1024 * KIB
/** These objects fill one read of a socket, and one piece of a link or of an answer. */
const MEDIUM_OBJECTS = [64 * KIB, 256 * KIB].flatMap(around)
const LARGE_OBJECTS = [...around(CHUNK_BYTES), 2 * CHUNK_BYTES + 1]

const SPECIAL = [
  Buffer.alloc(0),
  Buffer.from('café €'),
  Buffer.from('\ufeffa byte order mark, \ufffd, \u2028, \0 and 🙂 '),
  Buffer.from('\r\n\r\n0\r\n\r\ndata: x\n\n"\\'),
  Buffer.from(Array.from({ length: 256 }, (_, byte) => byte)),
  // Neither is UTF-8: half of a surrogate pair, and a character that is cut off.
  Buffer.from([0xed, 0xa0, 0x80]),
  Buffer.from([0x61, 0xe2, 0x82]),
]
const CHARACTERS = [...'az09 éß€語🙂'].map((character) => Buffer.from(character))

/** Selects the large values of a batch. Both numbers wrap around. */
export interface Large {
  readonly group: number
  /** A size below a threshold becomes one above it, and vice versa, when this grows by one. */
  readonly side: number
}

/**
 * Returns the special values, and values around each threshold up to `thresholdMax`, in random
 * order.
 */
export function drawValues(dice: Dice, thresholdMax: number, { group, side }: Large): Buffer[] {
  const isWanted = (bytes: number) => bytes <= thresholdMax
  const large = LARGE_THRESHOLDS[group % LARGE_GROUPS] ?? []
  const sizes = [
    ...THRESHOLDS.filter(isWanted).flatMap((bytes) => {
      const below = bytes - dice.between(2, Math.min(bytes, OVERHEAD_BYTES_MAX))
      return [below, bytes - 1, bytes, bytes + 1]
    }),
    ...large
      .filter(isWanted)
      .map((bytes, at) =>
        (side + at) % 2 ? bytes - OVERHEAD_BYTES_MAX : Math.min(bytes + 1, VALUE_BYTES_MAX),
      ),
  ]
  const sized = sizes.map((size) => dice.pick([randomBytes, randomText])(dice, size))
  return dice.shuffle([...SPECIAL, ...sized])
}

/** Returns objects around the inline limit and a larger one, in random order. */
export function drawObjects(dice: Dice, larger: 'medium' | 'large' | 'of two parts'): Buffer[] {
  const size =
    larger === 'of two parts'
      ? PART_BYTES_MIN + dice.magnitude(1, 256 * KIB)
      : dice.pick(larger === 'large' ? LARGE_OBJECTS : MEDIUM_OBJECTS)
  const sized = [0, ...around(INLINE_BYTES_MAX), size].map((bytes) => randomBytes(dice, bytes))
  return dice.shuffle([Buffer.concat(SPECIAL), ...sized])
}

function around(bytes: number): number[] {
  return [bytes - 1, bytes, bytes + 1]
}

/** A key stream is as reproducible as one roll for each word, and takes far less CPU time. */
export function randomBytes(dice: Dice, size: number): Buffer {
  const key = new Uint32Array(4).map(() => dice.next())
  return createCipheriv('aes-128-ctr', key, Buffer.alloc(16)).update(Buffer.alloc(size))
}

/** JSON carries valid UTF-8 as text, and everything else as base64. */
function randomText(dice: Dice, size: number): Buffer {
  const text = Buffer.alloc(size, '.')
  const rolls = randomBytes(dice, size)
  for (let at = 0; at + 4 <= size;) {
    const character = CHARACTERS[(rolls[at] as number) % CHARACTERS.length] as Buffer
    for (let index = 0; index < character.length; index++) text[at++] = character[index] as number
  }
  return text
}
