/** A wide range deletes no key of an app or a volume, by any API, from level 8 on. */
import * as fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { encodeChange } from '../../../../node/state/catalog/changes.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { encodeEtcdRequest } from '../../../../protocol/etcd/requests.ts'
import { decodeEtcdResult } from '../../../../protocol/etcd/results.ts'
import {
  decodeKvGot,
  decodeRangeDeleteResult,
  encodeKvQuery,
  encodeMultiKeyOperation,
} from '../../../../protocol/protocol.ts'
import { deleteRange, latin1, put, range, span, txn } from '../../../support/etcd-requests.ts'

/** `volumes/c/` has no bucket, and `volumes/d/` no base, so their keys are a user's. */
const AREAS = ['functions/', 'volumes/a-b/', 'volumes/a/']
const KEYS = [
  ...['a', 'functions', 'functions/app', 'functions/app/blobs/1', 'functions0', 'volumes/'],
  ...['volumes/a-b/base', 'volumes/a/base', 'volumes/a/log/1', 'volumes/a0', 'volumes/c/base'],
  ...['volumes/d/log/1', 'z'],
]
const BOUNDS = [...KEYS, ...AREAS, 'volumes/a-b0', 'volumes0', '\0']

function machineAt(level: number) {
  const machine = new KvMachine()
  machine.useLevel(level)
  const fields = { store: 'a'.repeat(24), createdMs: 0, settings: {} }
  for (const bucket of ['vol-a', 'vol-a-b', 'vol-d'])
    machine.apply(encodeChange({ type: 'createBucket', bucket, ...fields }))
  for (const key of KEYS) machine.apply(encodeEtcdRequest(put(key, '')))
  return machine
}

const keysOf = (machine: KvMachine) =>
  KEYS.filter((key) => decodeKvGot(machine.query(encodeKvQuery({ type: 'get', key: latin1(key) }))))

test('a range deletes what the model says, and counts just that', () => {
  const bound = fc.constantFrom(...BOUNDS)
  const way = fc.constantFrom('range', 'transaction', 'etcd')
  return fc.assert(
    fc.property(bound, fc.option(bound), way, fc.constantFrom(7, 8), (from, to, how, level) => {
      fc.pre(to === null || from < to)
      const isInside = (area: string) =>
        from >= area && to !== null && to <= `${area.slice(0, -1)}0`
      const isSkipped = (key: string) =>
        level >= 8 && AREAS.some((area) => key.startsWith(area) && !isInside(area))
      const kept = KEYS.filter((key) => key < from || (to !== null && key >= to) || isSkipped(key))
      const machine = machineAt(level)
      const step = {
        type: 'deleteRange',
        from: latin1(from),
        to: to === null ? null : latin1(to),
      } as const
      if (how === 'range') {
        const { deleted } = decodeRangeDeleteResult(machine.apply(encodeMultiKeyOperation(step)))
        assert.is(deleted, KEYS.length - kept.length)
      } else if (how === 'transaction') {
        machine.apply(
          encodeMultiKeyOperation({ type: 'transaction', if: [], do: [step], else: [] }),
        )
      } else {
        const request = txn([deleteRange(span(from, to ?? '\0'), true), range(span('\0', '\0'))])
        assert.match(
          JSON.stringify(decodeEtcdResult(machine.apply(encodeEtcdRequest(request))), (_, value) =>
            typeof value === 'bigint' ? `${value}` : value,
          ),
          new RegExp(`"deleted":${KEYS.length - kept.length}\\b.*"count":${kept.length}\\b`),
        )
      }
      assert.equal(keysOf(machine), kept)
    }),
    { numRuns: 400 },
  )
})

test.run()
