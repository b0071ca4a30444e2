/** Planted bugs of `defineMachine` (docs/guide/embedding.md). */
import type { PlantedBug } from './planted-bugs.ts'

export const DEFINED_BUGS: readonly PlantedBug[] = [
  {
    name: "a defined machine replays immer's patches at every level",
    file: 'node/state/defined/defined-machine.ts',
    find: 'const isTree = level >= TREE_LEVEL',
    replace: 'const isTree = false',
    breaks: 'docs/guide/embedding.md',
    check: 'defined',
    seed: 585,
  },
  {
    name: 'an object at two places of a defined state stays one object',
    file: 'node/state/defined/tree-state.ts',
    find: '    this.#placed.add(draft)\n',
    replace: '',
    breaks: 'docs/guide/embedding.md',
    seed: 130,
  },
  {
    name: 'the hash of a defined state keeps an element that was shifted out',
    file: 'node/state/defined/overlays.ts',
    find: 'let slot = branch.start; slot < Math.min(start, keptEnd)',
    replace: 'let slot = branch.start + 1; slot < Math.min(start, keptEnd)',
    breaks: 'rule 13',
    check: 'read-back',
    seed: 130,
  },
  {
    name: 'a snapshot forgets the feature level',
    file: 'node/state/applied-state.ts',
    find: '...(featureLevel > 1 && { featureLevel }),',
    replace: '',
    breaks: 'docs/reference/compatibility.md',
    check: 'read-back',
    seed: 130,
  },
]
