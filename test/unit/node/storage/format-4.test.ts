/**
 * This build writes and reads the same rows and notes as 0.4.0 did (test/fixtures/v4). The state
 * hash covers the key and the bytes of every row, so it shows any change to either.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { nodeDisk } from '../../../../directory/node-disk.ts'
import { BACKUP_NOTES, isOutcome, isSchedule } from '../../../../node/backup/schedule.ts'
import {
  decodeConfigurationRecord,
  encodeConfigurationRecord,
  newestRecord,
} from '../../../../node/raft/configuration.ts'
import { readState } from '../../../../node/snapshots/reseed.ts'
import { readCommandBatch } from '../../../../node/state/command-batch.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { openSnapshots } from '../../../../node/storage/snapshots/snapshot-folder.ts'
import { openWal } from '../../../../node/storage/wal/wal.ts'
import {
  CHANGE_TYPES,
  CHANGES,
  decodeChange,
  decodeOutcomes,
} from '../../../../objects/catalog/changes.ts'
import { LIMITS, REPLICATED_SETTINGS } from '../../../../options/config.ts'
import { DOMAIN_NOTE, isDomain } from '../../../../protocol/domains.ts'
import { RESTART_NOTE } from '../../../../protocol/notes.ts'
import { decodeCommand } from '../../../../protocol/protocol.ts'
import { isWebhook, WEBHOOK_NOTE } from '../../../../protocol/webhook.ts'
import { unpackFixture } from '../../../fixtures/packed.ts'
import { DOMAIN } from '../../../fixtures/v4/contents.ts'
import { withMalformedField } from '../../../support/malformed-fields.ts'
import { temporaryDirectory } from '../../../support/storage/storage.ts'

const FIXTURES = fileURLToPath(new URL('../../../fixtures/v4', import.meta.url))
const jsonIn = (...path: string[]) => JSON.parse(readFileSync(join(...path), 'utf8'))
const folder = temporaryDirectory()
const { data } = unpackFixture(FIXTURES, folder)
const { clusterId, stateHash, points } = jsonIn(FIXTURES, 'expected.json')
const { storageId } = jsonIn(data, 'identity.json')
const log = openWal({ disk: nodeDisk, directory: join(data, 'wal'), storageId })
const entries = log.recovered.entries.filter(({ index }) => index <= stateHash.index)
await new Promise<void>((resolve) => log.close(resolve))
const record = newestRecord(entries, null)

test('random changes of every type, which write every kind of row, have the recorded results and hashes', () => {
  const machine = new KvMachine()
  machine.useLevel(4)
  const [letters, seen] = [new Set<string>(), new Set<unknown>()]
  for (const [text, ...recorded] of jsonIn(folder, 'changes.json')) {
    const operation = Buffer.from(text, 'latin1')
    const result = machine.apply(operation)
    assert.equal([result.join(), machine.hash()], recorded, text)
    assert.ok(machine.levelOf(operation) <= 4, text)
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
  const recovered = { ...log.recovered, entries }
  const snapshots = openSnapshots({ disk: nodeDisk, directory: join(data, 'snapshots') })
  const options = () => ({ machine: new KvMachine(), ...LIMITS })
  const { applied } = await readState({ recovered }, snapshots, clusterId, options())
  assert.is(applied.hash(), stateHash.hash)
  const none = openSnapshots({ disk: nodeDisk, directory: temporaryDirectory() })
  const replayed = await readState({ recovered }, none, clusterId, options())
  assert.is(replayed.applied.hash(), stateHash.hash, 'the log alone')
  // A new leader must take whatever a follower of 0.4.0 forwards.
  const levels = entries
    .flatMap(({ kind, payload }) => (kind === 'command' ? readCommandBatch(payload) : []))
    .map((bytes) => applied.levelOf(decodeCommand(bytes)))
  assert.is(Math.max(...levels), 4)

  const catalog = applied.changes?.catalog
  const { zone, capacity } = catalog?.member(1) ?? {}
  assert.equal([zone, capacity, catalog?.member(2).zone], ['home', 1e9, 'parents'])
  const stored = catalog?.points().map(({ blob, stored }) => [blob, stored?.id, stored?.reason])
  assert.equal(
    stored,
    points.map(({ blob, id, reason }: Record<string, unknown>) => [blob, id, reason]),
  )
})

function checkKnown(name: string, value: object, fits: (value: unknown) => boolean): void {
  assert.ok(fits(value), name)
  const unknown = [...withMalformedField(value)]
    .filter(([, copy]) => fits(copy))
    .map(([path]) => path)
  assert.equal(unknown, [], `${name} has fields that this build does not read`)
}

test('each note is read with all its fields, also those that the directory lacks', () => {
  const notes = record?.access?.notes ?? {}
  const [acme, key] = ['https://authority.example/directory', 'a key']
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
