// timeout: 800 s
// long
/**
 * The first and the last release work beside this build. mixed-versions-between.test.ts runs the
 * others beside it.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { FEATURE_LEVEL } from '../../../node/members/feature-level.ts'
import { cleanUp, type NodeProcess, temporaryDirectory } from '../../support/process/harness.ts'
import { FIRST_AND_LAST, haveRelease } from '../../support/release.ts'
import { addMixedClusterTests, clusterOf } from './mixed-versions.ts'
import { commandOf, dataOf, lead, nodeOf, outputOf } from './versions.ts'

const mixed = suite('mixed versions')
mixed.after(cleanUp)

for (const release of FIRST_AND_LAST) addMixedClusterTests(mixed, release)

const test = haveRelease('0.1.0') ? mixed : mixed.skip

test('0.1.0 is turned away by a cluster at a higher level, and both say why', async () => {
  const [present] = (await clusterOf(['present'], ['--expect', '1'])) as [NodeProcess]
  const peer = (await present.url()).replace('http', 'ws')
  const late = nodeOf('0.1.0', { data: temporaryDirectory(), args: ['--no-lan', '--peer', peer] })
  const isVersion = ({ reason }: Record<string, unknown>) => reason === 'version'
  await late.running.waitForEvent('link.refused', isVersion)
  const { detail } = await present.running.waitForEvent('link.refused', isVersion)
  assert.match(String(detail), `supports feature level 1, the cluster uses ${FEATURE_LEVEL}`)
  assert.is((await late.status()).clusterId, null)
})

test('beside 0.1.0 a node refuses to revoke itself, and another one does it', async () => {
  const nodes = await clusterOf(['present', 'present', '0.1.0'])
  const [stolen, other, old] = nodes as [NodeProcess, NodeProcess, NodeProcess]
  await lead(nodes, old)
  const token = await outputOf('present', ['token', ...dataOf(other)])
  const remove = ['members', 'remove', String((await stolen.status()).memberId), '--revoke']
  const refused = await commandOf('present', [...remove, ...dataOf(stolen)])
  assert.is(refused.code, 1)
  assert.match(refused.said, /ask another member; nothing was changed/)
  assert.is((await old.status()).members.length, 3)
  await outputOf('present', [...remove, ...dataOf(other)])
  assert.is((await old.status()).members.length, 2)
  const url = await old.url()
  assert.is((await commandOf('present', ['list', '--connect', url, '--token', token])).code, 5)
})

mixed.run()
