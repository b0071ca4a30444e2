/** The encodings of etcd's requests and results, and the state that they leave in a snapshot. */
import * as fc from 'fast-check'
import { KvMachine } from '../../../node/state/kv/kv.ts'
import { Dice } from '../../../node/testing/dice.ts'
import { ByteReader, ByteWriter, MalformedError } from '../../../protocol/bytes.ts'
import {
  decodeEtcdRequest,
  type EtcdRequest,
  encodeEtcdRequest,
} from '../../../protocol/etcd/requests.ts'
import { decodeEtcdResult, decodeLazily } from '../../../protocol/etcd/results.ts'
import { EtcdRequests, range, span } from '../../support/etcd-requests.ts'
import { type AnyRow, row, throwing } from './rows.ts'

const MATERIAL = {
  keys: ['a', 'b', 'c'],
  ends: ['\0'],
  leases: [0n, 7n, -1n, 2n ** 63n - 1n],
  ttls: [2, 9e9],
  revision: () => 3,
}
const ALL = encodeEtcdRequest(range(span('\0', '\0')))

function requests(count: number): fc.Arbitrary<EtcdRequest[]> {
  return fc.nat().map((seed) => {
    const made = new EtcdRequests(new Dice(seed), MATERIAL)
    return Array.from({ length: count }, () => made.next())
  })
}

function machineAfter(operations: readonly EtcdRequest[]): KvMachine {
  const machine = new KvMachine()
  machine.useLevel(2)
  machine.apply(encodeEtcdRequest({ type: 'grant', id: -1n, ttl: 9e9 }))
  for (const one of operations) machine.apply(encodeEtcdRequest(one))
  return machine
}

function restored(input: Uint8Array): KvMachine {
  const restorer = new KvMachine().restorer()
  const reader = new ByteReader(input)
  while (reader.remaining > 0) restorer.write(reader.bytes())
  return restorer.finish()
}

export const ETCD_DECODERS: readonly AnyRow[] = [
  row<Uint8Array, EtcdRequest>({
    name: 'a request of etcd',
    covers: ['decodeEtcdRequest', 'readInt64', 'readList', 'isReadOnly'].map(
      (name) => `protocol/etcd/requests.ts#${name}`,
    ),
    kind: 'bytes',
    values: requests(1).map(([one]) => one as EtcdRequest),
    encode: encodeEtcdRequest,
    decode: throwing(decodeEtcdRequest, MalformedError),
    again: 'bytes',
    sound: (_, input) => {
      const machine = machineAfter([])
      machine.growth(input)
      machine.extraWork(input)
      decodeEtcdResult(machine.query(input))
      decodeEtcdResult(machine.apply(input))
    },
  }),
  row<Uint8Array, Uint8Array>({
    name: "the result of etcd's request",
    covers: ['protocol/etcd/results.ts#decodeEtcdResult', 'protocol/etcd/results.ts#decodeLazily'],
    kind: 'bytes',
    values: requests(8).map(([last, ...before]) =>
      machineAfter(before).apply(encodeEtcdRequest(last as EtcdRequest)),
    ),
    encode: (bytes) => bytes,
    decode: throwing(
      (input) => decodeLazily(input) && decodeEtcdResult(input) && input,
      MalformedError,
    ),
  }),
  row<Uint8Array, KvMachine>({
    name: 'a snapshot with the leases and the compaction of etcd clients',
    covers: ['node/state/kv/kv.ts#KvMachine'],
    kind: 'bytes',
    values: requests(6).map((some) => machineAfter([{ type: 'compact', revision: 1 }, ...some])),
    encode: (machine) => {
      const writer = new ByteWriter()
      for (const piece of machine.pieces()) writer.bytes(piece)
      return writer.finish()
    },
    decode: throwing(restored, MalformedError),
    shown: (machine) => [machine.bytes, machine.hash(), machine.query(ALL)],
  }),
]
