/**
 * All stories (narrated runs of the simulator, see story.ts), by their name in a scenario's URL.
 * Most illustrate a figure of the Raft paper; figures 14 and 15 show a user study, and have none.
 * test/unit/node/testing/scenario-stories.test.ts checks that the narration matches what the nodes
 * do.
 */
import { failover, overlap, roles, splitBrain, terms } from './stories-of-elections.ts'
import {
  commit,
  durability,
  oldEntryKept,
  oldEntryLost,
  oneWrite,
  repair,
  staleRead,
} from './stories-of-logs.ts'
import {
  compaction,
  founding,
  jointConsensus,
  snapshotSent,
  twoMajorities,
} from './stories-of-members.ts'

export const STORIES = {
  'figure-1': oneWrite,
  'figure-2': durability,
  'figure-3': splitBrain,
  'figure-4': roles,
  'figure-5': terms,
  'figure-6': commit,
  'figure-7': repair,
  'figure-8': oldEntryLost,
  'figure-8e': oldEntryKept,
  'figure-9': overlap,
  'figure-10': twoMajorities,
  'figure-11': jointConsensus,
  'figure-12': compaction,
  'figure-13': snapshotSent,
  'figure-16': failover,
  'stale-read': staleRead,
  founding,
}

export type StoryName = keyof typeof STORIES
