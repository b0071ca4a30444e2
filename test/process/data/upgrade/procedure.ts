/**
 * The general test of an upgrade. A cluster of the last release uses each of its features in
 * features.ts. Its nodes are then upgraded one by one under traffic, with their command lines
 * unchanged. Each probe must give the same result as before.
 */
import * as assert from 'uvu/assert'
import { FEATURE_LEVEL } from '../../../../node/members/feature-level.ts'
import { agreed, CLI, cleanUp, eventually } from '../../../support/process/harness.ts'
import { RELEASED_LEVEL } from '../../../support/release.ts'
import { checkInStep, lead } from '../versions.ts'
import { type Feature, featuresOf, type Round } from './features.ts'
import { Installation } from './installation.ts'
import { startTraffic, type Traffic } from './traffic.ts'

export async function checkUpgrade(): Promise<void> {
  const cluster = new Installation()
  try {
    await upgrade(cluster, featuresOf(cluster))
  } finally {
    cluster.close()
    await cleanUp()
  }
}

async function upgrade(cluster: Installation, features: readonly Feature[]): Promise<void> {
  const flagsOf = async (at: number) =>
    (await Promise.all(features.map((one) => one.flags?.(at) ?? []))).flat()
  await cluster.start(flagsOf, Object.assign({}, ...features.map(({ env }) => env)))
  await forEach(features, 'set-up', (one) => one.setUp?.())
  const probe = (round: Round) => forEach(features, `probe ${round}`, (one) => one.probe(round))
  const traffic = await startTraffic(cluster)
  const before = await probe('before')

  for (const at of cluster.apps.keys()) {
    await upgradeNode(cluster, at, traffic)
    await forEach(features, `after node ${at + 1}`, (one) => one.afterNode?.(at))
  }
  await eventually('the level rises', async () =>
    (await agreed(cluster.nodes)).every(({ featureLevel }) => featureLevel === FEATURE_LEVEL),
  )
  await forEach(features, 'after the last node', (one) => one.afterAll?.())
  await traffic.flow()
  await traffic.check()

  assert.equal(await probe('after'), before)
  await checkInStep(cluster.nodes)
}

async function upgradeNode(cluster: Installation, at: number, traffic: Traffic): Promise<void> {
  const app = cluster.app(at)
  // Each node stops while it leads, which is the worst moment. So an upgraded node forwards to an
  // old leader. The last old node first forwards to an upgraded one.
  for (const leader of at === 2 ? [cluster.app(1), app] : [app]) {
    await traffic.during(lead(cluster.nodes, leader.node))
    await traffic.flow()
  }
  assert.is((await app.node.status()).featureLevel, RELEASED_LEVEL)
  assert.equal(await traffic.during(app.node.stop()), { code: 0, signal: null })
  cluster.apps[at] = app.with({ cli: CLI })
  await traffic.during(agreed(cluster.nodes), at)
}

/** Returns the results by the features' names. An error names its feature. */
async function forEach(
  features: readonly Feature[],
  step: string,
  run: (feature: Feature) => unknown,
): Promise<Record<string, unknown>> {
  const results: Record<string, unknown> = {}
  for (const feature of features) {
    try {
      results[feature.name] = await run(feature)
    } catch (error) {
      if (error instanceof Error) error.message = `${feature.name}, ${step}: ${error.message}`
      throw error
    }
  }
  return results
}
