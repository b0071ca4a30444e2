/**
 * What the flags, the environment and the config file say about the cluster. `join` and every other
 * command read them here.
 */
import { existsSync } from 'node:fs'
import { UsageError } from '../../base/command-error.ts'
import { type GivenOptions, gatherOptions } from '../../options/config.ts'
import { withLocalPaths } from '../../options/given-options.ts'
import type { Wanted } from './wanted.ts'
import { textFlag } from './wanted.ts'

/** Where the topic comes from. `join` creates a `default-file` if it is missing. */
export type TopicSource = {
  readonly kind: 'text' | 'file' | 'default-file'
  readonly value: string
}

export interface NamedCluster {
  readonly data: string | null
  readonly connect: string | null
  readonly topic: TopicSource | null
}

/**
 * Gathers the options of `join` from `flags`, the environment and the config file, in that order of
 * precedence. Throws UsageError.
 */
export function givenOptions({ io, config }: Wanted, flags: Wanted['flags'] = {}): GivenOptions {
  return withLocalPaths(gatherOptions({ flags, env: io.env, file: config ?? null }))
}

/**
 * Returns the data directory, addresses and topic that the user named. If a flag names a cluster,
 * the environment and config file are ignored.
 */
export function namedCluster(wanted: Wanted): NamedCluster {
  const data = textFlag(wanted, 'data')
  const connect = textFlag(wanted, 'connect')
  const topic = topicOfFlags(wanted)
  const byFlag = (data ?? connect ?? topic ?? textFlag(wanted, 'context')) !== null
  if (byFlag) return { data, connect, topic }
  const named = clusterOfSettings(wanted)
  return { ...named, topic: existing(named.topic) }
}

/**
 * Returns the cluster that the environment and the config file name. It applies when no flag names
 * one.
 */
export function clusterOfSettings(wanted: Wanted, given = givenOptions(wanted)): NamedCluster {
  const { env } = wanted.io
  const connect = env.RAFT_P2P_CONNECT || null
  // RAFT_P2P_CONNECT overrides `data` in the config file, but not RAFT_P2P_DATA.
  const data = connect === null || env.RAFT_P2P_DATA ? (given.get('data')?.text ?? null) : null
  const topic =
    source('text', env.RAFT_P2P_TOPIC || null) ??
    source('file', given.get('topic-file')?.text) ??
    source('default-file', given.get('default-topic-file')?.text)
  return { data, connect, topic }
}

export function topicOfFlags(wanted: Wanted): TopicSource | null {
  const text = textFlag(wanted, 'topic')
  const file = textFlag(wanted, 'topic-file')
  if (text !== null && file !== null) {
    throw new UsageError('--topic and --topic-file exclude each other')
  }
  return source('text', text) ?? source('file', file)
}

/** Returns `topic`, or null if it is a default topic file that no node has created yet. */
export function existing(topic: TopicSource | null): TopicSource | null {
  return topic?.kind === 'default-file' && !existsSync(topic.value) ? null : topic
}

/**
 * Defaults `--data` and `--name` from the environment and the config file, as `join` does. It is
 * for commands that prepare a node's directory.
 */
export function withNodeSettings<Given extends Wanted>(wanted: Given): Given {
  const given = givenOptions(wanted)
  const [data, name] = ['data', 'name'].map((flag) => wanted.flags[flag] ?? given.get(flag)?.text)
  return { ...wanted, flags: { ...wanted.flags, data, name } }
}

function source(kind: TopicSource['kind'], value: string | null | undefined): TopicSource | null {
  return typeof value === 'string' ? { kind, value } : null
}
