// timeout: 400 s
// long
/**
 * The voter of test/fixtures/v6 is lost. Its stand-by's directory and its backup each bring back
 * what 0.6.0 stored. This needs no git history, and holds at any date.
 */
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { callAdmin } from '../../../client/admin/call.ts'
import { BUCKET, EARLIER_VERSION, FILES, REPLACED } from '../../fixtures/v6/contents.ts'
import { filesIn, flipBit } from '../../support/backup-lab.ts'
import { cleanUp, eventually, temporaryDirectory } from '../../support/process/harness.ts'
import { adminStatusOf, asAdmin } from '../../support/process/s3-cluster.ts'
import { started } from './fixture-node.ts'
import { checkServed, expected, unpacked } from './format-6-checks.ts'
import { commandOf, outputOf } from './versions.ts'

test.after.each(cleanUp)

test("the stand-by's directory is recovered, and a file goes back to its earlier version", async () => {
  const data = unpacked('stand-by')
  const confirm = ['--confirm', expected.clusterId.slice(0, 8)]
  assert.match(await outputOf('present', ['recover', '--data', data, ...confirm]), 'files salvage')
  const app = await started(data)
  // For a moment the catalog knows no holder of any file, but none is lost.
  const plan = await app.raft('files', 'salvage', '--dry-run', '--json')
  assert.equal(JSON.parse(plan).lost, [])
  const whole = { bucket: BUCKET, key: 'packed' }
  await asAdmin(app.node, async (admin) => {
    assert.is(await callAdmin(admin, 'files.salvage', { ...whole, saysComplete: true }), 'complete')
    assert.is(await callAdmin(admin, 'files.salvage', whole), null)
  })
  const { memberId } = await adminStatusOf(app.node)
  await app.raft('layout', 'set', `${memberId}`, '--capacity', 'disk', '--yes')
  const { salvaged, lost } = JSON.parse(await app.raft('files', 'salvage', '--yes', '--json'))
  assert.equal(
    [salvaged.map(({ bucket, key }: Record<string, string>) => `${bucket}/${key}`), lost],
    [[`${BUCKET}/${REPLACED}`], []],
  )
  await checkServed(app, new Map([...FILES, [REPLACED, EARLIER_VERSION]]))
  await eventually('every chunk', async () =>
    (await app.attempt(['files', 'check'])).stdout.includes('no chunk is missing'),
  )
})

for (const [damage, pattern] of [
  ['no file', /^$/],
  ['the first file of each pair', /^(backups\/.*|segments\/..\/\w+|.*\.(index|json))$/],
] as const) {
  test(`the plain backup restores everything, with ${damage} damaged`, async () => {
    const target = unpacked('backup/plain')
    const data = temporaryDirectory()
    const wordsOf = (action: string) => ['backup', action, target, '--no-encryption']
    assert.match(await outputOf('present', wordsOf('verify')), /^OK 1 backup and \d+ chunks/)
    const damaged = filesIn(target).filter((path) => pattern.test(path))
    for (const path of damaged) flipBit(join(target, path))
    const found = JSON.parse((await commandOf('present', [...wordsOf('verify'), '--json'])).stdout)
    assert.equal([found.damaged, found.damagedCopies.length], [[], damaged.length])
    await outputOf('present', [...wordsOf('restore'), '--data', data])
    await checkServed(await started(data))
  })
}

test.run()
