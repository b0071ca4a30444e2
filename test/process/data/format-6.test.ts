// timeout: 300 s
/**
 * The data directory that 0.6.0 wrote (test/fixtures/v6) opens whole. This needs no git history,
 * and holds at any date. It is part of `npm test`, because only workerd reads a Workflow's keys.
 */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { replacedBy } from '../../../functions/store/record.ts'
import { presentOf } from '../../../functions/store/versions.ts'
import { accessOf } from '../../../hosting/access.ts'
import { FEATURE_LEVEL, FEATURE_LEVEL_MIN } from '../../../node/members/feature-level.ts'
import { BUCKET, FAR_CRON, LONG_VALUE, REPLACED } from '../../fixtures/v6/contents.ts'
import { pointsOf } from '../../fixtures/writing.ts'
import { cleanUp, eventually } from '../../support/process/harness.ts'
import { adminStatusOf, asAdmin } from '../../support/process/s3-cluster.ts'
import { started } from './fixture-node.ts'
import { checkServed, expected, unpacked } from './format-6-checks.ts'

test.after(cleanUp)

test('a data directory serves its site, server and Workflows, with strict access', async () => {
  const app = await started(unpacked('data'))
  const { node } = app
  await checkServed(app)
  const { clusterId, backup, featureLevel } = await adminStatusOf(node)
  assert.equal(
    [clusterId, backup?.cron, featureLevel],
    [expected.clusterId, FAR_CRON, FEATURE_LEVEL_MIN],
  )
  // The schedule may have added a point since the start.
  assert.equal((await pointsOf(node)).slice(0, 1), expected.points)
  const single = await app.raft('files', 'check', '--one-copy')
  assert.equal(single.match(/\bfiles\/\S+/g), [`${BUCKET}/${REPLACED}`])
  assert.match(await app.raft('functions'), /job .*retries 2/)
  const album = await asAdmin(node, async (admin) => presentOf(await accessOf(admin), 'album'))
  assert.equal(replacedBy(album), { version: 1, codeOf: 1 })

  // The stand-by is off, and would keep the level of a later build from rising.
  await app.raft('members', 'remove', 'n2', '--yes')
  const hasRisen = async () => (await adminStatusOf(node)).featureLevel === FEATURE_LEVEL
  await eventually('the level', hasRisen)
  await app.raft('undo', 'keys', 'own/', '--at', `${expected.points[0].id}`, '--yes')
  assert.is(await asAdmin(node, (admin) => admin.get('own/long')), LONG_VALUE)
  await app.raft('functions', 'rollback', 'album')
  await eventually('the first version of the site', async () => {
    return `${(await app.asset('album', '')).body}` === 'soon'
  })
  assert.equal(
    node.running.events.filter(({ event }) => /^(alert|backup)\./.test(event)),
    [],
  )
})

test.run()
