/**
 * The replicated settings as they are changed while the cluster runs: the rules of the flags, and
 * what is shown.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { UsageError } from '../../../options/config.ts'
import { readSettings, SETTING_FLAGS } from '../../../options/settings.ts'

const settings = suite('replicated settings')

const PRESENT = {
  expect: 5,
  maxVoters: 5,
  replaceAfterMs: 600_000,
  heartbeatMs: 100,
  electionMs: 1000,
  maxStateBytes: 1024 ** 3,
}

settings('by name or by flag, as numbers or with units', () => {
  for (const [given, expected] of [
    [{ maxVoters: 7 }, { maxVoters: 7 }],
    [{ 'max-voters': '7' }, { maxVoters: 7 }],
    [{ 'replace-after': '10s' }, { replaceAfterMs: 10_000 }],
    [{ replaceAfterMs: 2000 }, { replaceAfterMs: 2000 }],
    [
      { heartbeat: '50ms', election: '500ms' },
      { heartbeatMs: 50, electionMs: 500 },
    ],
    [{ 'max-state': '2GiB' }, { maxStateBytes: 2 * 1024 ** 3 }],
    [{ admit: 'approve' }, { admit: 'approve' }],
    // Fewer voters than founded the cluster: they did so long ago.
    [{ 'max-voters': 3 }, { maxVoters: 3 }],
    [{ expect: 3 }, { expect: 3 }],
  ] as const) {
    assert.equal(readSettings(given, PRESENT), expected)
  }
})

settings('the rules are those of the flags, also together with what is there', () => {
  for (const [given, why] of [
    [{}, /name a setting: expect, max-voters, /],
    [{ maxVoters: 0 }, /--max-voters takes a whole number from 1 to 31, not "0"/],
    [{ maxVoters: 'many' }, /--max-voters takes a whole number/],
    [{ maxVoters: true }, /maxVoters must be a string or a number/],
    [{ maxVoters: null }, /maxVoters must be a string or a number/],
    [{ 'max-voters': 5, maxVoters: 7 }, /maxVoters is given twice/],
    [{ 'replace-after': '1ms' }, /--replace-after takes a duration/],
    [{ heartbeat: '500ms' }, /at least three heartbeats/],
    [{ election: '200ms' }, /at least three heartbeats/],
    [{ expect: 7 }, /--max-voters 5 is less than the 7 founders/],
    [{ admit: 'nobody' }, /--admit takes auto, approve/],
    [{ listen: ':1' }, /"listen" is not a setting; use one of expect, max-voters/],
    [{ constructor: 1 }, /"constructor" is not a setting/],
    [null, /an object/],
    ['maxVoters', /an object/],
    [[1], /an object/],
  ] as const) {
    assert.throws(
      () => readSettings(given, PRESENT),
      (error: Error) => error instanceof UsageError && why.test(error.message),
      JSON.stringify(given),
    )
  }
})

settings('each one has a flag', () => {
  assert.equal([...SETTING_FLAGS].sort(), [
    'access',
    'admit',
    'election',
    'expect',
    'heartbeat',
    'history-size',
    'max-state',
    'max-voters',
    'repair-after',
    'replace-after',
    'restore-points',
    'restore-points-share',
  ])
})

settings('a program can pass the settings back as it has read them', () => {
  for (const [size, isMaxStateChosen] of [
    ['1GiB', true],
    ['auto', false],
  ]) {
    const read = readSettings({ 'max-state': size }, PRESENT)
    const changed = (more: object) => readSettings({ ...read, ...more }, PRESENT)
    assert.equal(changed({ maxVoters: 7 }), {
      maxStateBytes: 2 ** 30,
      isMaxStateChosen,
      maxVoters: 7,
    })
    assert.equal(changed({ maxStateBytes: '64MiB' }), { maxStateBytes: 2 ** 26 })
    assert.is(changed({ maxStateBytes: '1GiB' }).isMaxStateChosen, true)
    assert.is(changed({ maxStateBytes: 'auto' }).isMaxStateChosen, false)
    assert.throws(() => changed({ isMaxStateChosen: 'yes' }), /isMaxStateChosen/)
  }
})

settings('a default max-state that is only passed back is no choice', () => {
  const present = { ...PRESENT, maxStateBytes: 2 ** 30 }
  const isChosen = (given: object) => readSettings(given, present).isMaxStateChosen
  assert.is(isChosen({ ...present, maxVoters: 7 }), false)
  assert.is(isChosen({ maxStateBytes: 2 ** 30, maxVoters: 7 }), true)
  assert.is(isChosen({ ...present, maxStateBytes: '1GiB' }), true)
})

settings('a size ends auto, also for a later return to the default size', () => {
  let present: ReturnType<typeof readSettings> = PRESENT
  const marks = ['auto', 2 ** 30, 2 ** 31, 2 ** 30, 2 ** 30].map((maxStateBytes) => {
    present = { ...present, ...readSettings({ ...present, maxStateBytes }, present) }
    return present.isMaxStateChosen
  })
  assert.equal(marks, [false, false, true, true, true])
})

settings('a cluster that has stored access=certificates can still change its settings', () => {
  const present = { ...PRESENT, access: 'certificates' }
  assert.equal(readSettings({ 'max-voters': 7 }, present), { maxVoters: 7 })
  assert.equal(readSettings({ access: 'certificates' }, present), { access: 'strict' })
})

settings.run()
