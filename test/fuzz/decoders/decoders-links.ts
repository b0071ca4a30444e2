/**
 * The decoders of what the two ends of a new link say before frames travel: the topic proof,
 * hellos, and the addresses in them.
 */
import * as fc from 'fast-check'
import * as assert from 'uvu/assert'
import { decodeHello, encodeHello } from '../../../node/transport/links/hello.ts'
import type { Hello } from '../../../node/transport/transport.ts'
import { parsePeerUrl } from '../../../options/addresses.ts'
import {
  type ClientHello,
  decodeClientHello,
  encodeClientHello,
  isClientWelcome,
} from '../../../protocol/secure/client-hello.ts'
import {
  decodeProofMessage,
  encodeProofMessage,
  type ProofMessage,
} from '../../../protocol/secure/topic-proof.ts'
import { clusterId, hex, printableName, storageId, u64, url, urls } from '../arbitraries.ts'
import { type AnyRow, orNull, row } from './rows.ts'

const hello: fc.Arbitrary<Hello> = fc.record({
  nodeKey: fc.constant('ab'.repeat(32)),
  storageId,
  bootId: hex(16),
  bootCounter: u64,
  clusterId: fc.option(clusterId),
  name: printableName,
  featureLevel: fc.integer({ min: 1, max: 1000 }),
  urls,
})

export const LINK_DECODERS: readonly AnyRow[] = [
  row<Uint8Array, Hello>({
    name: 'hello',
    covers: [
      'node/transport/links/hello.ts#decodeHello',
      'node/raft/configuration.ts#isFeatureLevel',
    ],
    kind: 'bytes',
    inner: 'json',
    values: hello,
    encode: encodeHello,
    decode: orNull((body) => decodeHello(body, 'ab'.repeat(32))),
    sound: ({ name, urls: all }) => {
      assert.ok(name.length <= 64 && !/\p{Cc}/u.test(name), 'a name fit for a terminal')
      assert.ok(all.length <= 16 && all.every((one) => one.length <= 512))
    },
  }),
  row<string, string>({
    name: 'address of a peer',
    covers: ['options/addresses.ts#parsePeerUrl'],
    kind: 'text',
    values: url.map((text) => parsePeerUrl(text) as string),
    encode: (text) => text,
    decode: orNull(parsePeerUrl),
    sound: (text) => assert.match(text, /^wss?:\/\/[^/?#@]+(\/[^?#]*[^/?#])?$/),
    noise: fc.webUrl({
      validSchemes: ['ws', 'wss', 'WS', 'http'],
      withFragments: true,
      withQueryParameters: true,
      authoritySettings: { withPort: true, withUserInfo: true, withIPv6: true },
    }),
  }),
  row<Uint8Array, ProofMessage>({
    name: 'message of the topic proof',
    covers: ['protocol/secure/topic-proof.ts#decodeProofMessage'],
    kind: 'bytes',
    values: fc.oneof(
      ...(
        [
          ['share', 32],
          ['proof', 64],
          ['refused', 0],
        ] as const
      ).map(([type, bytes]) =>
        fc.record({
          type: fc.constant(type),
          body: fc.uint8Array({ minLength: bytes, maxLength: bytes }),
        }),
      ),
    ),
    encode: encodeProofMessage,
    decode: orNull(decodeProofMessage),
    again: 'bytes',
  }),
  row<Uint8Array, ClientHello>({
    name: 'hello of a client',
    covers: [
      'protocol/secure/client-hello.ts#decodeClientHello',
      'protocol/secure/client-hello.ts#isClientHello',
      'protocol/secure/client-hello.ts#isClientWelcome',
    ],
    kind: 'bytes',
    values: fc.record(
      {
        role: fc.constantFrom('read' as const, 'write' as const, 'admin' as const),
        proofs: fc.array(hex(64), { maxLength: 4 }),
        operator: fc.constant(true),
      },
      { requiredKeys: ['role', 'proofs'] },
    ),
    encode: encodeClientHello,
    decode: orNull((bytes) => (isClientWelcome(bytes) ? null : decodeClientHello(bytes))),
  }),
]
