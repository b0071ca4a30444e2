/**
 * Each scene of each story shows what its text tells. A check gets the cluster at the time of the
 * scene, and the nodes and the entry that the text names. STORY_SEEDS=100 tries more seeds.
 */
import { ok, deepStrictEqual as same } from 'node:assert'
import { suite } from 'uvu'
import { Playback } from '../../../../node/testing/scenario/playback.ts'
import { PLAIN } from '../../../../node/testing/scenario/scenario.ts'
import { ELECTION_MS, type Stage } from '../../../../node/testing/scenario/stage.ts'
import type { StageNode } from '../../../../node/testing/scenario/stage-node.ts'
import { STORIES, type StoryName } from '../../../../node/testing/scenario/stories.ts'
import { rounds } from '../../../support/short-run.ts'

const SEEDS = Number(
  process.env.STORY_SEEDS ?? rounds('seeds of each story', { short: 1, long: 2 }),
)

class Scene {
  readonly stage: Stage
  readonly text: string
  /** The nodes that the text names, in the order of their first mention. */
  readonly named: StageNode[]

  constructor(stage: Stage, text: string) {
    this.stage = stage
    this.text = text
    this.named = [...new Set(text.match(/\bn\d/g))].flatMap((name) =>
      stage.nodes.filter((node) => node.name === name),
    )
  }

  node(mention = 0): StageNode {
    return this.named[mention] as StageNode
  }

  numberAfter(words: string): number {
    const found = new RegExp(`${words} (\\d+)`).exec(this.text)
    ok(found, words)
    return Number(found[1])
  }

  get index(): number {
    return this.numberAfter('[Ee]ntry')
  }

  count(holds: (node: StageNode) => boolean): number {
    return this.stage.nodes.filter(holds).length
  }

  /** The disks that hold the named entry as this node has it. */
  copies(node = this.stage.leader): number {
    const term = node?.entryAt(this.index)?.term
    return this.count(
      (one) => one.stableIndex >= this.index && one.entryAt(this.index)?.term === term,
    )
  }

  get isCommitted(): boolean {
    return this.count(({ commitIndex }) => commitIndex >= this.index) > 0
  }

  get leaders(): string {
    return this.stage.nodes.flatMap(({ role, name }) => (role === 'leader' ? name : [])).join()
  }

  get answers(): (number | null)[] {
    return this.stage.clients.history.calls.map(({ value }) => value)
  }

  /** The different values of x on the running nodes. */
  get counters(): number[] {
    return [...new Set(this.stage.nodes.flatMap(({ counter }) => counter ?? []))].sort()
  }

  get logsAgree(): boolean {
    return new Set(this.stage.nodes.map((node) => termsOf(node).join())).size === 1
  }

  flies(type: string): boolean {
    const frames = this.stage.flights.flatMap((flight) => flight.frames)
    return frames.some((frame) => (frame.type === 'raft' ? frame.message : frame).type === type)
  }
}

function termsOf(node: StageNode): (number | undefined)[] {
  return Array.from({ length: node.lastIndex }, (_, position) => node.entryAt(position + 1)?.term)
}

/** `3`, or `3,5` in a joint configuration. */
function votersOf({ configuration }: StageNode): string {
  return [configuration?.votersOutgoing.length || [], configuration?.voters.length].flat().join()
}

type Check = (scene: Scene) => void

const FIGURE_8: readonly Check[] = [
  (s) => same([s.leaders, s.copies(), s.copies(s.node(1))], [s.node().name, 2, 2]),
  (s) =>
    same(
      [s.copies(s.node()), s.node().entryAt(s.index)?.term, s.node().isUp],
      [1, s.numberAfter('term'), false],
    ),
  (s) => {
    same([s.leaders, s.copies(), s.isCommitted], [s.node().name, 4, false])
    same(s.node().raft?.tracker.agreed(s.index), s.index, 'the leader knows of the majority')
  },
]
const standBys: Check = (s) =>
  same([s.node().role, s.node(1).role, s.logsAgree], ['learner', 'learner', true])
const fiveVote: Check = (s) =>
  same(
    s.count((node) => votersOf(node) === '5' && node.commitIndex === node.lastIndex),
    5,
  )

const CHECKS: Readonly<Record<StoryName, readonly Check[]>> = {
  'figure-1': [
    (s) => same(s.counters, [0]),
    (s) => same([s.copies(s.node()), s.flies('append'), s.counters], [1, true, [0]]),
    (s) => same([s.answers, s.node().counter, s.counters], [[1], 1, [0, 1]]),
    (s) => same([s.counters, s.logsAgree], [[1], true]),
  ],
  'figure-2': [
    (s) => same([s.logsAgree, s.copies(), s.answers], [true, 1, [null]]),
    (s) => same([s.answers, s.count(({ isUp }) => isUp)], [[1], 0]),
    (s) => same([s.answers, s.numberAfter('it is')], [[1, 1], 1]),
  ],
  'figure-3': [
    (s) => same([s.leaders, s.count((node) => s.stage.isCut(s.node(), node))], [s.node().name, 3]),
    (s) => same([s.copies(), s.isCommitted, s.answers], [2, false, [null]]),
    (s) => same([s.copies(s.node()), s.isCommitted, s.answers], [3, true, [null, 1, 2]]),
    (s) => same([s.logsAgree, s.node().entryAt(s.index)?.kind, s.counters], [true, 'noop', [2]]),
  ],
  'figure-4': [
    (s) => same([s.leaders, s.node().isFrozen], [s.node().name, true]),
    (s) =>
      same(
        [s.node().role, s.flies('preVote'), s.node().term],
        ['preCandidate', true, s.stage.leader?.term],
      ),
    (s) =>
      same(
        [s.node().role, s.flies('requestVote'), s.node().raft?.vote],
        ['candidate', true, s.node().raft?.self],
      ),
    (s) =>
      same(
        [s.node().role, s.node(1).role, s.node().term > s.node(1).term],
        ['leader', 'leader', true],
      ),
    (s) => same([s.node().role, s.node().term], ['follower', s.stage.leader?.term]),
  ],
  'figure-5': [
    (s) => same(termsOf(s.node()).at(-1), s.numberAfter('term')),
    (s) => same([s.node().role, s.node(1).role], ['down', 'candidate']),
    (s) => {
      const empty = s.numberAfter('Term')
      ok(s.node().term > empty && !s.stage.safety.leaders.has(empty))
      same([s.leaders, s.count((node) => termsOf(node).includes(empty))], [s.node().name, 0])
    },
  ],
  'figure-6': [
    (s) => same([s.copies(), s.isCommitted], [3, true]),
    (s) => same([s.copies(), s.isCommitted], [2, false]),
    (s) => same([s.copies(s.node()), s.isCommitted], [3, true]),
  ],
  'figure-7': [
    (s) =>
      same(
        s.count(({ lastIndex }) => lastIndex === s.node().lastIndex - 3),
        4,
      ),
    (s) => {
      const leading = termsOf(s.node(2))
      const logs = [s.node(0), s.node(1)].map(termsOf)
      same(logs.map((log) => log.filter((term, at) => term !== leading[at]).length).sort(), [0, 3])
      ok(logs.every(({ length }) => length < leading.length))
    },
    (s) => same([s.logsAgree, s.counters], [true, [4]]),
  ],
  'figure-8': [
    ...FIGURE_8,
    (s) => same([s.leaders, s.copies(), s.counters, s.answers], [s.node(1).name, 5, [0], [null]]),
  ],
  'figure-8e': [
    ...FIGURE_8,
    (s) => same([s.isCommitted, s.counters], [true, [1]]),
    (s) => same([s.leaders, s.copies(), s.counters], [s.node(2).name, 5, [1]]),
  ],
  'figure-9': [
    (s) => same([s.copies(), s.isCommitted, s.answers], [3, true, [1]]),
    (s) =>
      same(
        [s.count(({ isUp }) => isUp), s.named.map(({ lastIndex }) => lastIndex >= s.index)],
        [3, [false, false, true]],
      ),
    (s) => same(s.leaders, s.node().name),
    (s) => same([s.copies(), s.counters], [5, [1]]),
  ],
  'figure-10': [
    standBys,
    (s) =>
      same(
        [s.named.map(votersOf), s.stage.isCut(s.node(), s.node(2))],
        [['3', '3', '3,5', '3,5', '3,5'], true],
      ),
    (s) => {
      same([s.leaders, s.answers], [s.node().name, [1, 2]])
      same(
        s.count((node) => votersOf(node) === '3,5' && node.commitIndex < node.lastIndex),
        3,
      )
    },
    fiveVote,
  ],
  'figure-11': [
    standBys,
    (s) => same([votersOf(s.node()), s.isCommitted], ['3,5', false]),
    (s) => same([votersOf(s.node()), s.node().commitIndex], ['5', s.index - 1]),
    fiveVote,
  ],
  'figure-12': [
    (s) => same([s.count(({ baseIndex }) => baseIndex > 0), s.answers], [0, [1, 2, 3]]),
    (s) =>
      same(
        [s.count(({ baseIndex }) => baseIndex > 0), s.node().raft?.log.firstIndex],
        [3, s.index],
      ),
    (s) =>
      same(
        [s.node().machine.starts, s.node().baseIndex > 0, s.counters],
        [2, true, [s.answers.length]],
      ),
  ],
  'figure-13': [
    (s) => same([s.node().isUp, s.count(({ baseIndex }) => baseIndex >= s.index)], [false, 2]),
    (s) => same([s.flies('snapshotChunk'), s.node().counter], [true, 0]),
    (s) =>
      same(
        [s.node().baseIndex > 0, s.node().counter, s.counters.length],
        [true, s.answers.length, 1],
      ),
  ],
  'figure-16': [
    (s) => same(s.leaders, s.node().name),
    (s) => same([s.leaders, s.numberAfter('after') < ELECTION_MS], [s.node().name, true]),
    (s) => same([s.leaders, s.numberAfter('after') >= ELECTION_MS], [s.node().name, true]),
  ],
  'stale-read': [
    (s) => same([s.node().counter, s.answers], [0, [1, 2]]),
    (s) => same([s.answers, s.stage.clients.history.violation], [[1, 2, null], null]),
    (s) => same(s.stage.clients.history.violation, 'a read got 0 after a client had got 2'),
  ],
  founding: [
    (s) =>
      same(
        s.count(({ role }) => role === 'blank'),
        3,
      ),
    (s) =>
      same([s.node().entryAt(1)?.kind, votersOf(s.node()), s.leaders], ['configuration', '3', '']),
    (s) => same(s.leaders, s.node().name),
  ],
}

const STORY_MS_MAX = 60_000
const stories = suite('stories')

for (const story of Object.keys(STORIES) as StoryName[]) {
  for (let seed = 1; seed <= SEEDS; seed++) {
    stories(`seed=${seed}&story=${story}`, () => {
      const playback = new Playback({ ...PLAIN, seed, story })
      const { stage } = playback
      const told = () => stage.journal.lines.filter(({ kind }) => kind === 'story')
      for (const [position, check] of CHECKS[story].entries()) {
        while (told().length <= position) {
          ok(stage.nowMs < STORY_MS_MAX, `scene ${position + 1} never comes`)
          playback.runTo(stage.nowMs + 1)
        }
        check(new Scene(stage, told()[position]?.text ?? ''))
      }
      playback.runToEnd()
      same([told().length, stage.safety.violation], [CHECKS[story].length, null])
      if (story !== 'stale-read') same(stage.clients.history.violation, null)
    })
  }
}

stories.run()
