/**
 * Mixed versions: when the level rises, that it never falls, and what a node that is too old says.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { PEER_FRAMES } from '../../../../node/frames.ts'
import {
  beyondThisBuild,
  FEATURE_LEVEL,
  featureLevelOf,
  nextFeatureLevel,
  raiseFeatureLevel,
} from '../../../../node/members/feature-level.ts'
import { nextRecord } from '../../../../node/raft/change.ts'
import {
  decodeConfigurationRecord,
  encodeConfigurationRecord,
} from '../../../../node/raft/configuration.ts'
import { RAFT_FRAMES } from '../../../../node/raft/messages.ts'
import type { ConfigurationRecord } from '../../../../node/raft/types.ts'
import { peerIdOf } from '../../../../node/raft/types.ts'
import { configurationOf } from '../../../support/raft/raft-cluster.ts'

const levels = suite('feature levels')

function recordOf(featureLevel?: number): ConfigurationRecord {
  const record = {
    clusterId: 'c'.repeat(32),
    foundingSet: [],
    settings: {},
    configuration: configurationOf(3),
  }
  return featureLevel === undefined ? record : { ...record, featureLevel }
}

levels('a record without a level has the first one', () => {
  assert.is(featureLevelOf(null), 1)
  assert.is(featureLevelOf(recordOf()), 1)
  assert.is(featureLevelOf(recordOf(7)), 7)
})

levels('the level rises to what every member supports, and only when every member says so', () => {
  const table: readonly (readonly [
    number | undefined,
    readonly (number | null)[],
    number | null,
  ])[] = [
    [7, [8, 8, 8], 8],
    [7, [9, 8, 10], 8],
    [7, [8, 8, 7], null],
    [7, [8, 8, null], null],
    [8, [8, 8, 8], null],
    [9, [8, 8, 8], null],
    // An absent member can come back only with a build that supports level 7.
    [undefined, [7, 7, null], 7],
    [6, [8, 8, null], 7],
  ]
  for (const [present, supported, next] of table) {
    const found = nextFeatureLevel(
      recordOf(present),
      ({ memberId }) => supported[memberId - 1] ?? null,
    )
    assert.is(found, next, JSON.stringify([present, supported]))
  }
})

levels('a change of the configuration never lowers it, and every other change keeps it', () => {
  const raised = nextRecord(recordOf(), [{ type: 'featureLevel', level: 2 }], 'raised')
  assert.ok(raised.ok)
  assert.is(raised.record.featureLevel, 2)
  assert.equal(raised.record.configuration.votersOutgoing, [], 'it is no joint change')
  for (const level of [1, 2]) {
    const lowered = nextRecord(raised.record, [{ type: 'featureLevel', level }], 'lowered')
    assert.is(lowered.ok, false)
  }
  const later = nextRecord(raised.record, [{ type: 'settings', settings: { expect: 5 } }], 'later')
  assert.ok(later.ok)
  assert.is(later.record.featureLevel, 2)
  assert.equal(decodeConfigurationRecord(encodeConfigurationRecord(later.record))?.featureLevel, 2)
})

levels('a build that is too old for the cluster says so', () => {
  assert.is(beyondThisBuild(null), null)
  assert.is(beyondThisBuild(recordOf(FEATURE_LEVEL)), null)
  const said = beyondThisBuild(recordOf(FEATURE_LEVEL + 1)) ?? ''
  assert.match(said, `feature level ${FEATURE_LEVEL + 1}`)
  assert.match(said, `up to ${FEATURE_LEVEL}`)
})

levels('only a leader whose term has committed raises it, once everybody is linked', () => {
  const asked: unknown[] = []
  const record = recordOf(7)
  const [self] = record.configuration.members.map(peerIdOf) as [string]
  const raft = {
    self,
    role: 'leader' as 'leader' | 'follower',
    termCommitted: true,
    changeConfiguration: (_ticket: number, changes: unknown) => asked.push(changes),
  }
  const linked = { linkTo: () => ({ hello: { featureLevel: 8 } }) }
  const raise = (links: Parameters<typeof raiseFeatureLevel>[1], committed = record): void =>
    raiseFeatureLevel({ committed, raft }, links, 8)
  raise({ linkTo: () => null })
  raise({ linkTo: () => ({ hello: { featureLevel: 7 } }) })
  raise(linked, recordOf(8))
  const { configuration } = record
  raise(linked, { ...record, configuration: { ...configuration, votersOutgoing: [1] } })
  raft.role = 'follower'
  raise(linked)
  raft.role = 'leader'
  raft.termCommitted = false
  raise(linked)
  assert.equal(asked, [])
  raft.termCommitted = true
  raise(linked)
  assert.equal(asked, [[{ type: 'featureLevel', level: 8 }]])
})

levels('no frame joins a released level', () => {
  const codes = [...Object.values(PEER_FRAMES), ...Object.values(RAFT_FRAMES)].map(
    ({ code }) => code,
  )
  const from = (first: number, count: number) =>
    Array.from({ length: count }, (_, at) => first + at)
  const why = 'a peer of level 7 drops the link at a new frame: send that only from level 8 on'
  assert.equal(codes.sort(), [...from(16, 16), ...from(32, 15)], why)
})

levels.run()
