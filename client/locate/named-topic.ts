/**
 * Resolves the topic of a command. A topic with text around it, such as quotes, has two readings:
 * the intended one (`meant`) strips that text, and that of version 0.1.0 (`former`) does not; see
 * protocol/secure/written-topic.ts. Local data decides between them, or else the remote nodes do.
 * This file is imported lazily, because a command that talks to a local node needs no topic.
 */

import { CommandError, failureOf } from '../../base/command-error.ts'
import { dataRoot } from '../../directory/directory.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { hasDataOf, topicInText } from '../../directory/settle-topic.ts'
import { readTopic, topicPath } from '../../directory/stored-topic.ts'
import { openStretchCache } from '../../directory/topic-cache.ts'
import { type DerivedTopic, deriveTopic, parseTopic } from '../../options/topic.ts'
import {
  FORMER_WARNING,
  isWrongTopic,
  meantTopic,
  underEitherReading,
  type WrittenTopic,
} from '../../protocol/secure/written-topic.ts'
import { namedCluster, type TopicSource } from './named-cluster.ts'
import { topicInFile } from './topic-file.ts'
import { type Env, timeoutOf, type Wanted, warn } from './wanted.ts'

export function derive(topic: string, env: Env): Promise<DerivedTopic> {
  return deriveTopic(parseTopic(topic).text, { cache: openStretchCache(nodeDisk, dataRoot(env)) })
}

/** Reads the topic from its text or file. Throws CommandError. */
export function topicFrom({ kind, value }: TopicSource): WrittenTopic {
  return kind === 'text' ? topicInText(value) : topicInFile(value)
}

/**
 * Caches the topic for each command line, so that a pipe is read once and a warning is printed
 * once.
 */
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

  /**
   * Whether the topic is malformed and no local data was created under it. Valid only after
   * `candidates` has run.
   */
  get isRefused(): boolean {
    return this.#settled === null && typeof this.written.meant !== 'string'
  }

  /**
   * Returns the readings that the cluster may be using, that of 0.1.0 first. Throws TopicError if
   * there is none.
   */
  async candidates(): Promise<string[]> {
    const { meant, former } = this.written
    if (this.#settled !== null) return [this.#settled]
    if (former === null) return [meantTopic(this.written)]
    const location = {
      data: namedCluster(this.#wanted).data,
      dataRoot: dataRoot(this.#wanted.io.env),
    }
    if (await hasDataOf(former, location)) return [this.settle(former)]
    return typeof meant === 'string' ? [former, meant] : [former]
  }

  /** Returns the reading that local data uses, or else the intended one. Throws TopicError. */
  async here(): Promise<string> {
    await this.candidates()
    return this.#settled ?? meantTopic(this.written)
  }

  /**
   * Returns the reading that the nodes at `urls` use. Throws TopicError, or RaftError if they
   * cannot be reached.
   */
  async at(urls: readonly string[]): Promise<string> {
    if (this.written.former === null) return meantTopic(this.written)
    return this.#settled ?? this.#ask(urls)
  }

  /**
   * Asks the nodes at `urls` which reading they use, and returns null if they have another topic.
   * Throws RaftError if they cannot be reached.
   */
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
    const { text } = parseTopic(await this.here())
    const known = readTopic(nodeDisk, path)
    if (known === null || known === text) return
    const hint = `Name either the directory or the topic. The directory's own is in ${topicPath(path)}`
    throw new CommandError('wrong-cluster', `the data in ${path} belongs to another topic`, hint)
  }

  async #ask(urls: readonly string[]): Promise<string> {
    const attempt = (topic: string) => prove(this.#wanted, urls, topic).then(() => topic)
    return this.settle(await underEitherReading(this.written, attempt))
  }

  /** Records that the cluster uses this reading, and warns once if it is that of 0.1.0. */
  settle(topic: string): string {
    if (topic === this.written.former && this.#settled === null)
      warn(this.#wanted.io, FORMER_WARNING)
    this.#settled = topic
    return topic
  }
}

/**
 * Whether the nodes at these addresses say that they have another topic. False when they cannot be
 * asked.
 */
export function refusesTopic(
  wanted: Wanted,
  urls: readonly string[],
  topic: string,
): Promise<boolean> {
  return prove(wanted, urls, topic).then(() => false, isWrongTopic)
}

async function prove(wanted: Wanted, urls: readonly string[], topic: string): Promise<void> {
  const { connectTo } = await import('../connect-to.ts')
  const { linkCapability } = await derive(topic, wanted.io.env)
  const how = { role: 'read', timeoutMs: timeoutOf(wanted), operator: true } as const
  const client = await connectTo(urls, { ...how, topic: linkCapability, followLeader: false })
  client.close()
}
