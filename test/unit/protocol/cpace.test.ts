/**
 * CPace against the vectors of draft-irtf-cfrg-cpace (appendix "Test vector for CPace using group
 * X25519 and hash SHA-512"), and what an attacker gets who takes part in the topic proof.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  CPace,
  type CPaceInputs,
  generatorOf,
  multiply,
  withLengths,
} from '../../../protocol/secure/cpace.ts'
import {
  encodeProofMessage,
  type ProofStep,
  TopicProof,
} from '../../../protocol/secure/topic-proof.ts'
import { seededBytes } from '../../support/seeded-bytes.ts'

const cpace = suite('CPace')
const bytes = (hex: string): Uint8Array => new Uint8Array(Buffer.from(hex, 'hex'))
const hex = (all: Uint8Array | null): string | null => all && Buffer.from(all).toString('hex')
const word = (text: string): Uint8Array => new TextEncoder().encode(text)

const INPUTS: CPaceInputs = {
  secret: word('Password'),
  channel: word('\x0bA_initiator\x0bB_responder'),
  session: bytes('7e4b4791d6a8ef019b936c79fb7f2c57'),
  names: { initiator: 'ADa', responder: 'ADb' },
}
const SCALAR_A = bytes('21b4f4bd9e64ed355c3eb676a28ebedaf6d8f17bdc365995b319097153044080')
const SCALAR_B = bytes('848b0779ff415f0af4ea14df9dd1d3c29ac41d836c7808896c4eba19c51ac40a')

cpace('lengths stand in front of the parts', () => {
  assert.is(hex(withLengths('1234', '5', '', '678')), '043132333401350003363738')
  const long = withLengths(new Uint8Array(128))
  assert.equal([long.length, long[0], long[1]], [130, 0x80, 0x01])
})

cpace('generator, shares and key are those of the draft', () => {
  assert.is(
    hex(generatorOf(INPUTS)),
    'd04bf6d41f6a289632a2e929fa29bebd51092512a7829fdde7d314b62f05a73f',
  )
  const a = new CPace(INPUTS, 'initiator', SCALAR_A)
  const b = new CPace(INPUTS, 'responder', SCALAR_B)
  assert.is(hex(a.share), '1d13c89278cdadd826f6d8d7f887701430f8380ddc17611cdd6dc989ce0c9f32')
  assert.is(hex(b.share), '248cccf6d5cdc3646f0ad593f9e6cef4e69d4945f8372e623512ecea32185623')
  const key =
    '6e19b875f7a561d6b3ca3dbb9ef42ac55de3e717881018204b8922b4d5e53bb2' +
    'aa82c300bea7b65d2b671da71922ddf6472301b79bc270adfa8bf413285f2263'
  assert.is(hex(a.sessionKey(b.share)), key)
  assert.is(hex(b.sessionKey(a.share)), key)
})

cpace('points of small order are refused, others multiplied as the draft says', () => {
  const scalar = bytes('af46e36bf0527c9d3b16154b82465edd62144c0ac1fc5a18506a2244ba449aff')
  const small = [
    '0000000000000000000000000000000000000000000000000000000000000000',
    '0100000000000000000000000000000000000000000000000000000000000000',
    'ecffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f',
    'e0eb7a7c3b41b8ae1656e3faf19fc46ada098deb9c32b1fd866205165f49b800',
    '5f9c95bca3508c24b1d0b1559c83ef5b04445cc4581c8e86d8224eddd09f1157',
    'edffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f',
    'eeffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f',
  ]
  for (const point of small) {
    assert.is(multiply(scalar, bytes(point)), null, point)
    assert.is(new CPace(INPUTS, 'responder').tags(bytes(point)), null)
  }
  for (const [point, product] of [
    [
      'daffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff',
      'd8e2c776bbacd510d09fd9278b7edcd25fc5ae9adfba3b6e040e8d3b71b21806',
    ],
    [
      '4c9c95bca3508c24b1d0b1559c83ef5b04445cc4581c8e86d8224eddd09f11d7',
      '993c6ad11c4c29da9a56f7691fd0ff8d732e49de6250b6c2e80003ff4629a175',
    ],
  ] as const) {
    assert.is(hex(multiply(scalar, bytes(point))), product)
  }
})

// --- the topic proof -----------------------------------------------------------------------------

const hash = new Uint8Array(seededBytes(64))

function proofs(
  capabilities: readonly [Uint8Array, Uint8Array],
  hashes: readonly [Uint8Array, Uint8Array] = [hash, hash],
): readonly [TopicProof, TopicProof] {
  const [dialler, responder] = [0, 1].map(
    (i) =>
      new TopicProof({
        capability: capabilities[i] as Uint8Array,
        handshakeHash: hashes[i] as Uint8Array,
        isInitiator: i === 0,
      }),
  )
  return [dialler as TopicProof, responder as TopicProof]
}

/**
 * Passes messages back and forth until one side has nothing to say: how it ended for the dialler
 * and for the responder.
 */
function outcomes([dialler, responder]: readonly [TopicProof, TopicProof]): string[] {
  const ends = ['', '']
  let message: Uint8Array | null = dialler.start()
  for (let side = 1; message !== null; side = 1 - side) {
    const step: ProofStep = (side === 1 ? responder : dialler).receive(message)
    ends[side] = step.outcome
    message = step.say
  }
  return ends
}

cpace('two ends with one topic prove it to each other, others do not', () => {
  const pizza = word('pizza')
  const pasta = word('pasta')
  assert.equal(outcomes(proofs([pizza, pizza])), ['proved', 'proved'])
  assert.equal(outcomes(proofs([pizza, pasta])), ['wrong-topic', 'wrong-topic'])
  const relayed = [hash, new Uint8Array(seededBytes(64))] as const
  assert.equal(outcomes(proofs([pizza, pizza], relayed)), ['wrong-topic', 'wrong-topic'])
})

cpace('whoever takes part tests the one word that he had chosen, and no other afterwards', () => {
  const words = ['margherita', 'pizza', 'pasta', 'calzone']
  const inputsOf = (guess: string): CPaceInputs => ({
    secret: word(guess),
    channel: word('raft-p2p link'),
    session: hash,
    names: { initiator: 'dialler', responder: 'responder' },
  })
  for (const chosen of words) {
    const [victim] = proofs([word('pizza'), word('pizza')])
    const share = victim.start().subarray(2)
    const scalar = seededBytes(32)
    const fake = new CPace(inputsOf(chosen), 'responder', scalar)
    const step = victim.receive(encodeProofMessage({ type: 'share', body: fake.share }))
    const proof = hex(step.say as Uint8Array)?.slice(4)
    const confirmed = words.filter((guess) => {
      const again = new CPace(inputsOf(guess), 'responder', scalar)
      return [again, fake].some((run) => hex(run.tags(share)?.other ?? null) === proof)
    })
    // The attacker's own run confirms for each guess alike: it knows of one word only.
    assert.equal(confirmed, chosen === 'pizza' ? words : [], chosen)
  }
})

cpace('messages out of order, of other versions and of other lengths', () => {
  const share = (): Uint8Array => proofs([word('a'), word('a')])[0].start()
  const proof = encodeProofMessage({ type: 'proof', body: new Uint8Array(64) })
  const refused = encodeProofMessage({ type: 'refused', body: new Uint8Array() })
  const cases: [string, number, Uint8Array[]][] = [
    ['malformed', 1, [proof]],
    ['malformed', 1, [share(), share()]],
    ['malformed', 1, [share(), refused]],
    ['malformed', 1, [share().subarray(0, 33)]],
    ['malformed', 0, [refused]],
    ['malformed', 0, [encodeProofMessage({ type: 'share', body: new Uint8Array(32) })]],
    ['wrong-topic', 0, [share(), refused]],
    ['malformed', 1, [Uint8Array.of(1, 1)]],
    ['malformed', 1, [new Uint8Array()]],
  ]
  for (const [outcome, end, messages] of cases) {
    const both = proofs([word('a'), word('a')])
    both[0].start()
    let last = ''
    for (const message of messages) last = (both[end] as TopicProof).receive(message).outcome
    assert.is(last, outcome)
  }
})

cpace.run()
