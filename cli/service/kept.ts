/** What `service install` keeps of the node's earlier settings, and what it drops. */

import { resolve } from 'node:path'
import { givenOptions } from '../../client/locate/named-cluster.ts'
import { type GivenOptions, JOIN_FLAGS } from '../../options/config.ts'
import { pastable } from '../../options/data-flag.ts'
import { SWITCH } from '../../options/kinds.ts'
import { type Invocation, textFlag, UsageError } from '../command.ts'
import { joinFlagsOf, programOf, type Unit, unitIn, unitText } from './unit.ts'

/** The unit sets these itself, or has no use for them. */
export const OWN_FLAGS = ['data', 'topic-file', 'default-topic-file', 'stay-left', 'repl']
/**
 * Pairs of flags that could contradict each other. Giving one drops the remembered value of the
 * other.
 */
const RIVALS = [
  ['machine', 'machine-exec'],
  ['expect', 'founders'],
]

type Texts = Readonly<Record<string, string>>

export type Settings = Readonly<Record<'flags' | 'env', Texts>>

/** Returns the flags and variables that this command neither replaces nor removes. */
export function keptOf(invocation: Invocation, { flags, env }: Settings): Settings {
  const without =
    textFlag(invocation, 'without')
      ?.split(',')
      .map((one) => one.trim().replace(/^--/, '')) ?? []
  const removable = [
    ...['config', 'containers', 'containers-allow'],
    'NODE_EXTRA_CA_CERTS',
    ...JOIN_FLAGS.map(({ flag }) => flag),
    ...Object.keys(env),
  ]
  const unknown = without.find((one) => !removable.includes(one) || OWN_FLAGS.includes(one))
  if (unknown !== undefined)
    throw new UsageError(
      `--without takes optional flags of join and variables of the unit, such as s3, but has "${unknown}"`,
    )
  const given = givenOptions(invocation, invocation.flags)
  const both = without.find((one) => given.has(one) || (one === 'config' && invocation.config))
  if (both !== undefined)
    throw new UsageError(
      `--without ${both} and ${given.get(both)?.origin ?? '--config'} exclude each other`,
    )
  const replaced = [
    ...given.keys(),
    ...RIVALS.filter((pair) =>
      pair.some((one) => given.has(one) && given.get(one)?.text !== flags[one]),
    ).flat(),
  ]
  if (given.has('dht') && given.get('dht')?.text !== 'private') replaced.push('bootstrap')
  if (given.has('bootstrap') && flags.dht !== 'private') replaced.push('dht')
  if (invocation.config) replaced.push('config')
  const rest = (all: Texts, gone: readonly string[]): Texts =>
    Object.fromEntries(Object.entries(all).filter(([name]) => !gone.includes(name)))
  return { flags: rest(flags, [...without, ...replaced, ...OWN_FLAGS]), env: rest(env, without) }
}

/** Returns the unit's variables and optional flags, as words of `service install`. */
export function settingsOf(unit: Unit): Map<string, string> {
  const flags = Object.entries(joinFlagsOf(unit)).filter(([name]) => !OWN_FLAGS.includes(name))
  const { RAFT_P2P_DATA_ROOT: _, ...env } = unit.env
  return new Map([
    ...Object.entries(env).map(([name, text]) => [name, `${name}=${pastable(text)}`] as const),
    ...flags.map(
      ([name, text]) =>
        [name, text === 'true' ? `--${name}` : `--${name}=${pastable(text)}`] as const,
    ),
  ])
}

/** Returns the settings of the installed unit that `after` lacks, lines added by hand included. */
export function droppedFrom(text: string, after: Unit): string[] {
  const before = unitIn(text)
  if (before === null) return []
  const usual = unitText(before).split('\n')
  const settings = settingsOf(after)
  return [
    ...[...settingsOf(before)].flatMap(([name, word]) => (settings.has(name) ? [] : word)),
    ...programOf(before)
      .slice(1, -1)
      .filter((word) => !after.command.includes(word)),
    ...text
      .split('\n')
      .filter((line) => /^(?!ExecStart=|Environment=)\w+=/.test(line) && !usual.includes(line)),
  ]
}

/** Returns the options as flags with absolute paths, except those that a unit sets itself. */
export function wordsOf(given: GivenOptions): string[] {
  return JOIN_FLAGS.flatMap(({ flag, takes }) => {
    const text = given.get(flag)?.text
    if (text === undefined || OWN_FLAGS.includes(flag)) return []
    if (takes === null || (takes.startsWith('[') && text === 'true'))
      return SWITCH.read(text) ? `--${flag}` : []
    return `--${flag}=${takes === 'FILE' || takes === 'DIR' ? resolve(text) : text}`
  })
}

/**
 * Returns the given options as flags. Environment variables become flags too, because another
 * terminal, or sudo, may not have them.
 */
export function typedFlags({ flags, io, config }: Invocation): string[] {
  return [
    ...(config ? [`--config=${resolve(config.path)}`] : []),
    ...wordsOf(givenOptions({ flags, io }, flags)),
  ].map(pastable)
}
