/**
 * Tests, in virtual time, a cluster that is founded as `start` founds it: the topic alone opens it
 * at no moment, wherever its founder crashes.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { Dice } from '../../../../node/testing/dice.ts'
import { SimMachine, type SimProcess } from '../../../../node/testing/sim-machine.ts'
import { CALM, SimNetwork } from '../../../../node/testing/sim-network.ts'
import { Timeline } from '../../../../node/testing/timeline.ts'

const AUTOPILOT = { maxVoters: 5, replaceAfterMs: 60_000, admit: 'auto' } as const

/** Returns whether the founder has reached its crash point number `effects`, and has crashed. */
function foundWithCrash(effects: number, how: 'killed' | 'powerCut'): boolean {
  const story = `${how} at ${effects}`
  const timeline = new Timeline()
  const dice = new Dice(effects)
  const network = new SimNetwork(timeline, new Dice(dice.next()), CALM, { recode: null })
  const secrets = new Set<string | null>()
  const hooks = {
    crashed(_: SimProcess, error: unknown): void {
      throw error
    },
    turned({ index, runtime }: SimProcess): void {
      if (index !== 0 || runtime?.replica?.committed == null) return
      const { present, earlier } = runtime.clientAccess
      assert.equal([present.epoch, earlier], [1, null], story)
      if (runtime.readiness().ready) secrets.add(present.secret)
    },
  }
  const [founder, stranger] = [0, 1].map(
    (index) =>
      new SimMachine({ timeline, network, hooks }, new Dice(dice.next()), {
        index,
        name: `n${index + 1}`,
        expect: 1,
        mayFound: index === 0,
        isInviteOnly: true,
        heartbeatMs: 100,
        electionMs: 1000,
        autopilot: AUTOPILOT,
        makeStateMachine: () => new KvMachine(),
        clockPpm: 1_000_000,
        turnUs: 10,
      }),
  ) as [SimMachine, SimMachine]
  const isReady = () => founder.process?.runtime?.readiness().ready === true
  const run = (ms: number, isDone = () => false) =>
    timeline.runUntil(timeline.nowUs + ms * 1000, isDone)

  stranger.start()
  founder.start()
  Object.assign(founder.process ?? {}, { armed: { effects, how } })
  run(30_000, () => founder.process === null || isReady())
  const hasCrashed = founder.process === null
  founder.kill(how)
  founder.start()
  run(10_000)

  assert.ok(isReady(), story)
  assert.is(secrets.size, 1, `${story}: the tokens of a ready node last`)
  const { configuration, access } = founder.process?.runtime?.replica?.committed ?? {}
  assert.is(configuration?.members.length, 1, story)
  assert.equal([access?.earlier, access?.rekeying], [[], undefined], story)
  assert.is(stranger.process?.clusterId, founder.process?.clusterId, `${story}: it has asked`)
  return hasCrashed
}

for (const how of ['killed', 'powerCut'] as const)
  test(`the topic admits no node and no client, with a crash at each step: ${how}`, () => {
    let effects = 1
    while (foundWithCrash(effects, how)) effects++
    assert.ok(effects > 10, `only ${effects} crash points`)
  })

test.run()
