/** Checks rules 72 and 73 in every state of a model. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { CONDITIONS, search, type World } from '../support/raft/delegation-model.ts'
import { rounds } from '../support/short-run.ts'

const three = { nodes: 'abc', voters: 'abc', targets: [], termMax: 2, entriesMax: 1 }
const WORLDS: Record<string, World> = {
  'three voters and two entries': { ...three, entriesMax: 2 },
  'three voters and three leaders': { ...three, termMax: 3 },
  'a stand-by': { ...three, nodes: 'abcd' },
  'five voters': { ...three, nodes: 'abcde', voters: 'abcde', termMax: 3 },
  'one of two voters is replaced': { ...three, voters: 'ab', targets: ['ac'], entriesMax: 2 },
}
const FOUR_LEADERS = { ...three, termMax: 4 }
const LARGE_WORLDS: Record<string, World> = {
  'three voters and four leaders': FOUR_LEADERS,
  'the leader removes itself': { ...three, targets: ['bc'], entriesMax: 2 },
  'one of three voters is replaced': { ...three, nodes: 'abcd', targets: ['abd'] },
  'a second voter comes, and a third leader': {
    ...three,
    nodes: 'ab',
    voters: 'a',
    targets: ['ab'],
    termMax: 3,
    entriesMax: 3,
  },
}

const all = Object.entries({ ...WORLDS, ...LARGE_WORLDS })
const count = rounds('worlds', { short: Object.keys(WORLDS).length, long: all.length })
for (const [name, world] of all.slice(0, count)) {
  test(`no commit is lost and no read is stale: ${name}`, () => {
    const { states, violation } = search(world)
    assert.is(violation, null)
    assert.ok(states > 1000, `only ${states} states`)
  })
}

for (const condition of CONDITIONS) {
  test(`the model fails without the condition that ${condition}`, () => {
    const world = condition === 'the two are a quorum' ? WORLDS['a stand-by'] : FOUR_LEADERS
    assert.type(search(world as World, condition).violation, 'string')
  })
}

test.run()
