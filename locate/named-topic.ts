/**
 * The topic that a command means. Where a written topic has two readings (protocol/secure/written-topic.ts), the data on this machine
 * decides, else the nodes at the addresses. Loaded late: a command beside its node needs no topic.
 */

import { CommandError, failureOf } from '../base/command-error.ts'
import { dataRoot, readTopic } from '../directory/directory.ts'
import { nodeDisk } from '../directory/node-disk.ts'
import { hasDataOf, topicInText } from '../directory/settle-topic.ts'
import { openStretchCache } from '../directory/topic-cache.ts'
import { type DerivedTopic, deriveTopic, parseTopic } from '../options/topic.ts'
import {
  FORMER_WARNING,
  isWrongTopic,
  meantTopic,
  underEitherReading,
  type WrittenTopic,
} from '../protocol/secure/written-topic.ts'
import { namedCluster, type TopicSource } from './named-cluster.ts'
import { topicInFile } from './topic-file.ts'
import { type Env, timeoutOf, type Wanted, warn } from './wanted.ts'

export function derive(topic: string, env: Env): Promise<DerivedTopic> {
  return deriveTopic(parseTopic(topic).text, { cache: openStretchCache(nodeDisk, dataRoot(env)) })
}

/** Throws CommandError. */
export function topicFrom({ kind, value }: TopicSource): WrittenTopic {
  return kind === 'text' ? topicInText(value) : topicInFile(value)
}

/** One for each command line, so that a pipe is read once and a warning is printed once. */
const TOPICS = new WeakMap<Wanted['flags'], NamedTopic>()

export function namedTopic(wanted: Wanted, source: TopicSource): NamedTopic {
  const topic = TOPICS.get(wanted.flags) ?? new NamedTopic(wanted, topicFrom(source))
  TOPICS.set(wanted.flags, topic)
  return topic
}

export class NamedTopic {
  readonly written: WrittenTopic
  readonly #wanted: Wanted
  #settled: string | null = null

  constructor(wanted: Wanted, written: WrittenTopic) {
    this.#wanted = wanted
    this.written = written
  }

  /** After `candidates`: the topic is damaged, and no data here was made under it. */
  get isRefused(): boolean {
    return this.#settled === null && typeof this.written.meant !== 'string'
  }

  /** The readings that may be the cluster's, the former one first. Throws TopicError when there is none. */
  async candidates(): Promise<string[]> {
    const { meant, former } = this.written
    if (this.#settled !== null) return [this.#settled]
    if (former === null) return [meantTopic(this.written)]
    const place = { data: namedCluster(this.#wanted).data, dataRoot: dataRoot(this.#wanted.io.env) }
    if (await hasDataOf(former, place)) return [this.settle(former)]
    return typeof meant === 'string' ? [former, meant] : [former]
  }

  /** As far as this machine knows. Throws TopicError. */
  async here(): Promise<string> {
    await this.candidates()
    return this.#settled ?? meantTopic(this.written)
  }

  /** The reading that the nodes at these addresses have. Throws TopicError, or RaftError when they cannot be asked. */
  async at(urls: readonly string[]): Promise<string> {
    if (this.written.former === null) return meantTopic(this.written)
    return this.#settled ?? this.#ask(urls)
  }

  /** The same; null when the nodes have another topic. Throws RaftError when they cannot be asked. */
  async ifKnownAt(urls: readonly string[]): Promise<string | null> {
    try {
      return await this.#ask(urls)
    } catch (error) {
      if (['usage', 'unauthorised'].includes(failureOf(error).code)) return null
      throw error
    }
  }

  /** Refuses the data directory of another topic, as `join` does. */
  async checkDirectory(path: string): Promise<void> {
    const [{ text }, known] = [parseTopic(await this.here()), readTopic(nodeDisk, path)]
    if (known === null || known === text) return
    const hint = 'Name either the directory or the topic'
    throw new CommandError('wrong-cluster', `the data in ${path} belongs to another topic`, hint)
  }

  async #ask(urls: readonly string[]): Promise<string> {
    const attempt = (topic: string) => prove(this.#wanted, urls, topic).then(() => topic)
    return this.settle(await underEitherReading(this.written, attempt))
  }

  /** This reading is the cluster's. */
  settle(topic: string): string {
    if (topic === this.written.former && this.#settled === null)
      warn(this.#wanted.io, FORMER_WARNING)
    this.#settled = topic
    return topic
  }
}

/** Whether the nodes at these addresses say that they have another topic. False when they cannot be asked. */
export function refusesTopic(
  wanted: Wanted,
  urls: readonly string[],
  topic: string,
): Promise<boolean> {
  return prove(wanted, urls, topic).then(() => false, isWrongTopic)
}

async function prove(wanted: Wanted, urls: readonly string[], topic: string): Promise<void> {
  const { connectTo } = await import('../client/connect-to.ts')
  const { linkCapability } = await derive(topic, wanted.io.env)
  const how = { role: 'read', timeoutMs: timeoutOf(wanted), operator: true } as const
  const client = await connectTo(urls, { ...how, topic: linkCapability, followLeader: false })
  client.close()
}
