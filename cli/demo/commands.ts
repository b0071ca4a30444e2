/** The commands that make a cluster to try out. */
import type { CommandSpec } from '../declaration.ts'
import { COMMON } from '../flags.ts'

export const DEMO_COMMANDS: readonly CommandSpec[] = [
  {
    usage: 'demo',
    help: 'three real nodes on this machine with the shell; leaves nothing behind',
    flags: COMMON,
    load: async () => (await import('./demo.ts')).demo,
  },
  {
    usage: 'simulate [link]',
    help: 'a simulated cluster to break, in a web page; given a link from that page, replay its run here',
    forms: {
      simulate: 'print the address of the page',
      "simulate 'seed=4&cut=leader@2s'": 'the leader loses power after two seconds',
      "simulate 'story=figure-8'": 'play the scenario of a figure in the Raft paper',
    },
    notes: [
      'Exit code 1: a check of the run failed. docs/guide/simulator.md lists all parts of a link.',
    ],
    flags: COMMON,
    load: async () => (await import('./simulate.ts')).simulate,
  },
]
