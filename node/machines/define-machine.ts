/**
 * `defineMachine` makes a state machine from a user's functions. They run with a fixed locale and
 * time zone, so that all members agree.
 */
import { ANY, checkOptions, type Rules } from '../../base/options/check.ts'
import { DefinedMachine, type MachineDefinition } from '../state/defined/defined-machine.ts'
import type { StateMachine } from '../state/machine.ts'
import { withFixedGlobals } from './fixed-globals.ts'

const DEFINITION: Rules<MachineDefinition<unknown>> = {
  name: ANY,
  version: ANY,
  initial: ANY,
  commands: ANY,
  queries: ANY,
}

/**
 * Returns a factory that creates one state machine per node from the definition. Clients run its
 * commands with `call`, and its queries with `ask`.
 */
export function defineMachine<State>(definition: MachineDefinition<State>): () => StateMachine {
  checkOptions('defineMachine', definition, DEFINITION)
  return () => new DefinedMachine(definition, withFixedGlobals)
}

const METHODS = ['apply', 'query', 'hash', 'clone', 'pieces', 'restorer'] as const

/**
 * Turns `given` into a StateMachine. It may be a definition, a factory such as `defineMachine`
 * returns, or a StateMachine already. For anything else, returns the name of the first StateMachine
 * method that it lacks.
 */
export function machineOf(given: unknown): StateMachine | string {
  const { commands, apply } = (given ?? {}) as Record<string, unknown>
  const isDefinition = typeof commands === 'object' && commands !== null && apply === undefined
  const make = isDefinition ? defineMachine(given as MachineDefinition<unknown>) : given
  const machine = (typeof make === 'function' ? make() : make) as Partial<StateMachine> | null
  return METHODS.find((name) => typeof machine?.[name] !== 'function') ?? (machine as StateMachine)
}
