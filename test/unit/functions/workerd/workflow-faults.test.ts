/**
 * Generated Workflows, each with a kill or a deploy after each of its commits in turn (rule 70).
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { seeded } from '../../../support/founding/founding-world.ts'
import { SEED } from '../../../support/seed.ts'
import { rounds } from '../../../support/short-run.ts'
import { type Program, programOf, undoneIn } from '../../../support/workflow-programs.ts'
import { WorkflowWorld } from './workflow-world.ts'

const TIMES = { shortMs: 2000, longMs: 100_000, lateMs: 20_000 }
const DAY_MS = 86_400_000

/** Returns the number of commits. */
async function runWith(
  program: Program,
  seed: number,
  fault: (world: WorkflowWorld, commit: number) => void,
): Promise<number> {
  const world = new WorkflowWorld(new Function(`return ${program.source}`)(), seed)
  const draw = seeded(seed)
  const unsent = new Set(program.events)
  world.onCommit = (commit) => fault(world, commit)
  world.onDid = (text) => {
    for (const event of [...unsent].filter(({ after }) => after === text)) {
      unsent.delete(event)
      const { type, n } = event
      // Some events arrive just as a round ends, or between two rounds.
      const delayMs = draw(3) * TIMES.shortMs + draw(40)
      world.after(delayMs, () => world.workflow.sendEvent({ type, payload: { id: type + n, n } }))
    }
  }
  world.workflow.create({})
  await world.run(DAY_MS / 24)
  assert.equal(world.status, program.end)
  assert.equal(undoneIn(world.did), program.undone)
  return world.commits
}

async function forEachProgram(
  count: number,
  check: (program: Program, seed: number, note: (text: string) => void) => Promise<void>,
): Promise<void> {
  for (let seed = SEED * 10_000; seed < SEED * 10_000 + count; seed++) {
    const program = programOf(seed, TIMES)
    let place = ''
    await check(program, seed, (text) => {
      place = text
    }).catch((error) => {
      console.log(`program ${seed}, ${place}:\n${program.source.split("undoable('first');")[1]}`)
      throw error
    })
  }
}

test('a kill or a deploy after any commit changes no result', () =>
  forEachProgram(rounds('Workflows', { short: 6, long: 40 }), async (program, seed, note) => {
    const commits = await runWith(program, seed, () => {})
    for (let at = 1; at <= commits; at++)
      for (const kind of ['kill', 'deploy']) {
        note(`${kind} after commit ${at}`)
        await runWith(program, seed, (world, commit) => {
          if (commit !== at) return
          if (kind === 'kill') world.kill([0, 4000, 150_000][at % 3])
          else world.deploy([0, 3000][at % 2])
        })
      }
  }))

test('many faults in one Workflow change no result', () =>
  forEachProgram(rounds('Workflows', { short: 200, long: 2000 }), async (program, seed) => {
    const draw = seeded(seed + 1)
    // More kills than these in one step would count as failures.
    let kills = 5
    await runWith(program, seed, (world) => {
      world.latencyMs = seed % 2 === 0 ? 1 : 100
      const choice = draw(60)
      if (choice === 0 && kills-- > 0) world.kill(draw(2) * 10_000)
      if (choice === 1) world.deploy(draw(3))
      if (choice !== 2) return
      world.workflow.pause()
      world.after(draw(3000), () => world.workflow.resume())
    })
  }))

test.run()
