/**
 * This build writes and reads the same rows and notes as 0.4.0 did (test/fixtures/v4). The state
 * hash covers the key and the bytes of every row, so it shows any change to either.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { BACKUP_NOTES, isOutcome, isSchedule } from '../../../../backup/schedule.ts'
import {
  decodeConfigurationRecord,
  encodeConfigurationRecord,
} from '../../../../node/raft/configuration.ts'
import {
  CHANGE_TYPES,
  CHANGES,
  decodeChange,
  decodeOutcomes,
} from '../../../../node/state/catalog/changes.ts'
import { REPLICATED_SETTINGS } from '../../../../options/config.ts'
import { DOMAIN_NOTE, isDomain } from '../../../../protocol/domains.ts'
import { RESTART_NOTE } from '../../../../protocol/notes.ts'
import { isWebhook, WEBHOOK_NOTE } from '../../../../protocol/webhook.ts'
import { DOMAIN } from '../../../fixtures/v4/contents.ts'
import { checkKnown, openFixture } from './released-data.ts'

const { record, applied, checkState, replayChanges } = await openFixture(4)

test('random changes of every type, which write every kind of row, have the recorded results and hashes', () => {
  const letters = new Set<string>()
  const seen = new Set<unknown>()
  for (const { machine, operation, result } of replayChanges()) {
    for (const { key } of machine.catalog?.table.scan('') ?? []) letters.add(key.charAt(0))
    const [outcome] = decodeOutcomes(result)
    seen.add(outcome === 'done' ? decodeChange(operation)?.head.type : outcome)
  }
  assert.is([...letters].sort().join(''), 'abcdefghijkmnopqrstuvwxyz')
  const types = CHANGE_TYPES.filter((type) => CHANGES[type][0] === 4)
  assert.equal(
    [...types, 'QuotaExceeded', 'catalog-full', 'has-quota'].filter((one) => !seen.has(one)),
    [],
  )
})

test('the snapshot and the log give the recorded hash, and level 4 admits every command', async () => {
  await checkState()
  const catalog = applied.changes?.catalog
  const { zone, capacity } = catalog?.member(1) ?? {}
  assert.equal([zone, capacity, catalog?.member(2).zone], ['home', 1e9, 'parents'])
})

test('each note is read with all its fields, also those that the directory lacks', () => {
  const notes = record?.access?.notes ?? {}
  const acme = 'https://authority.example/directory'
  const key = 'a key'
  const automatic = {
    ...{ kind: 'app', to: 'shop', acme, email: 'operator@node.example' },
    certificate: { cert: 'a certificate', key, epoch: 1, acme },
    account: { key, epoch: 1 },
    order: { url: acme, key, answer: 'an answer' },
    failure: { text: 'a failure', atMs: 1, count: 1 },
  }
  const s3 = { accessKeyId: 'a', secretAccessKey: 'b', sessionToken: 'c', region: 'd' }
  for (const [name, fits, more] of [
    [DOMAIN_NOTE + DOMAIN, isDomain, automatic],
    [DOMAIN_NOTE + DOMAIN, isDomain, { kind: 's3' }],
    [WEBHOOK_NOTE, isWebhook, {}],
    [BACKUP_NOTES.schedule, isSchedule, { s3 }],
    [BACKUP_NOTES.outcome, isOutcome, { failure: 'a failure' }],
  ] as const) {
    const stored = JSON.parse(notes[name] ?? 'null')
    assert.ok(fits(stored), name)
    checkKnown(name, { ...stored, ...more }, fits)
  }
  assert.match(`${notes[BACKUP_NOTES.good]}`, /^\d+$/)
  assert.is(RESTART_NOTE, 'restart')
})

test('the configuration keeps the names of its settings and of its fields of level 4', () => {
  assert.ok(record)
  const known: readonly string[] = REPLICATED_SETTINGS
  const settings = ['repairAfterMs', 'restorePoints', 'restorePointsShare']
  assert.equal(
    settings.filter((name) => !known.includes(name)),
    [],
  )
  const fields = { notesRevokedEpoch: 1, rekeying: { sinceEpoch: 0, isRevoked: true } }
  checkKnown('access', fields, (more) => {
    const access = Object.assign({}, record.access, more)
    return decodeConfigurationRecord(encodeConfigurationRecord({ ...record, access })) !== null
  })
})

test.run()
