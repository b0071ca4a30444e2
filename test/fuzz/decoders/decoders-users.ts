/** The changes of users, the envelopes of their requests, and the value of `--network-user`. */
import { BlockList } from 'node:net'
import * as fc from 'fast-check'
import { KvMachine } from '../../../node/state/kv/kv.ts'
import { type NetworkUser, parseNetworkUser } from '../../../options/network-users.ts'
import { MalformedError } from '../../../protocol/bytes.ts'
import {
  decodeUserChange,
  encodeUserChange,
  envelopeOf,
  type Principal,
  principalIn,
  type UserChange,
} from '../../../protocol/users.ts'
import { type AnyRow, guard, orNull, row, throwing } from './rows.ts'

const name = fc.stringMatching(/^[a-z]{1,8}$/)
const plain = <T>(value: T): T => JSON.parse(JSON.stringify(value))
const grant = fc.record({
  access: fc.constantFrom('read', 'readwrite'),
  kind: fc.constantFrom('prefix', 'range'),
  key: name,
  end: name,
})

function apply(_: unknown, input: Uint8Array): void {
  const machine = new KvMachine()
  machine.useLevel(3)
  machine.growth(input)
  machine.apply(input)
  machine.hash()
}

export const USER_DECODERS: readonly AnyRow[] = [
  row<Uint8Array, UserChange>({
    name: 'a change of users',
    covers: ['protocol/users.ts#decodeUserChange'],
    kind: 'bytes',
    values: fc
      .record({
        action: fc.constantFrom('add', 'grant'),
        of: fc.constantFrom('user', 'role'),
        name,
        grants: fc.array(grant, { maxLength: 3 }),
      })
      .map(plain),
    encode: encodeUserChange,
    decode: orNull(decodeUserChange),
    sound: apply,
  }),
  row<Uint8Array, Principal>({
    name: 'the envelope of a user',
    covers: ['protocol/users.ts#principalIn'],
    kind: 'bytes',
    values: fc.record({ key: name, generation: fc.nat(3) }).map(plain),
    encode: envelopeOf,
    decode: throwing(principalIn, MalformedError),
    sound: apply,
  }),
  row<string, string>({
    name: 'a network with its user',
    covers: ['options/network-users.ts#parseNetworkUser'],
    kind: 'text',
    values: fc
      .tuple(fc.oneof(fc.ipV4(), fc.constant('fd00::')), fc.nat(32), name)
      .map(([network, bits, user]) => `${network}/${bits}=${user}`),
    encode: (text) => text,
    decode: guard((text) => parseNetworkUser(text) !== null),
    sound: (text) => {
      const { network, bits, family } = parseNetworkUser(text) as NetworkUser
      new BlockList().addSubnet(network, bits, family)
    },
  }),
]
