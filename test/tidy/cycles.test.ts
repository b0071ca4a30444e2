/**
 * No source file imports itself by way of others, not even for types: each can be read after those
 * that it imports.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { importsOf, layerOf, projectFiles, read } from './source.ts'

/** `file -> file`: the imports that may close a cycle, each with its reason. */
const ALLOWED: Readonly<Record<string, string>> = {
  'node/testing/sim-transport.ts -> node/testing/sim-network.ts':
    'the simulated network and its endpoints are two halves of one model, and call each other',
  'node/testing/scenario/clients.ts -> node/testing/scenario/stage.ts':
    'the clients are a part of the stage, and act on all of it',
  'node/testing/scenario/faults.ts -> node/testing/scenario/stage.ts':
    'the faults are a part of the stage, and act on all of it',
}

type Graph = ReadonlyMap<string, readonly string[]>

/** The imports from which a way leads back to the importing file, as `file -> file`. */
function importsInCycles(graph: Graph): string[] {
  const reachedFrom = (start: string): Set<string> => {
    const reached = new Set([start])
    // A Set grows while it is walked, so this visits what it adds.
    for (const path of reached) for (const next of graph.get(path) ?? []) reached.add(next)
    return reached
  }
  const reached = new Map([...graph.keys()].map((path) => [path, reachedFrom(path)]))
  return [...graph].flatMap(([path, targets]) =>
    targets.filter((one) => reached.get(one)?.has(path)).map((one) => `${path} -> ${one}`),
  )
}

const sources = projectFiles()
  .filter((path) => layerOf(path) !== -1 && path.endsWith('.ts'))
  .map((path) => ({ path, targets: importsOf(path, read(path)).map(({ target }) => target) }))

function graphWithout(left: readonly string[]): Graph {
  return new Map(
    sources.map(({ path, targets }) => [
      path,
      targets.filter((one) => !left.includes(`${path} -> ${one}`)),
    ]),
  )
}

const cycles = suite('import cycles')

cycles('the source has none but those that are named', () => {
  assert.ok(sources.length > 100, `${sources.length} files`)
  assert.equal(importsInCycles(graphWithout(Object.keys(ALLOWED))), [])
})

cycles('each one that is named is still there', () => {
  const found = importsInCycles(graphWithout([]))
  const gone = Object.keys(ALLOWED).filter((one) => !found.includes(one))
  assert.equal(gone, [])
})

cycles('a ring is found, and what only leads into it or out of it is not', () => {
  const graph = { a: ['b'], b: ['c'], c: ['d', 'e'], d: ['b'], e: [] }
  assert.equal(importsInCycles(new Map(Object.entries(graph))), ['b -> c', 'c -> d', 'd -> b'])
})

cycles.run()
