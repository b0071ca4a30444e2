/**
 * `raft-p2p context`: adds, chooses, lists and removes contexts, which are named sets of connection
 * flags. It never prints a topic or a token.
 */

import { resolve } from 'node:path'
import { advice, locally } from '../../base/pure/advice.ts'
import { bareToken } from '../../base/text/token.ts'
import { BECOME_ADMIN, connectUrls, wantedTopic } from '../../client/locate/find-cluster.ts'
import { namedTopic } from '../../client/locate/named-topic.ts'
import {
  CLUSTER_FLAGS,
  CONTEXTS_MAX,
  type Context,
  changeContexts,
  contextCalled,
  LOCAL,
  loadContexts,
  type SavedContexts,
  saveContexts,
} from '../../client/locate/saved-contexts.ts'
import { parseTopic } from '../../options/topic.ts'
import { roamingTokenOf } from '../../protocol/secure/roaming-token.ts'
import { spelledTopic } from '../../protocol/secure/written-topic.ts'
import {
  EXIT,
  type Invocation,
  type Run,
  report,
  switchFlag,
  textFlag,
  UsageError,
  warn,
} from '../command.ts'
import { mayProceed } from '../output/confirm.ts'
import { alignedLines } from '../output/tables.ts'

const NAME = /^\w[\w.-]{0,63}$/
const HELP = advice`See: ${locally('context add --help')}`

export const add: Run = changing(addContext)
export const use: Run = changing(useContext)
export const remove: Run = async (invocation) => {
  const [name = ''] = invocation.args
  if (name === LOCAL) throw new UsageError(`the context ${LOCAL} is built in and cannot be removed`)
  // Ask before locking the file of contexts, so that other commands do not wait for the answer.
  const { flags } = contextCalled(name, loadContexts(invocation.io.env))
  const isMinor = (flags.topic ?? flags.token) === undefined
  const what = [`This forgets the context ${name} with its ${flagsText(Object.keys(flags))}.`]
  if (!(await mayProceed(invocation, { what, isMinor, wasUnasked: true }))) return EXIT.ok
  return changing(removeContext)(invocation)
}

function changing(
  change: (invocation: Invocation, saved: SavedContexts, name: string) => number | Promise<number>,
): Run {
  return (invocation) =>
    changeContexts(invocation.io.env, (saved) =>
      change(invocation, saved, invocation.args[0] ?? ''),
    )
}

export const list: Run = async (invocation) => {
  const { current, contexts } = loadContexts(invocation.io.env)
  const all = [
    { name: LOCAL, cluster: 'the nodes of this machine' },
    ...contexts.map(({ name, flags }) => ({
      name,
      cluster: flags.data ?? flags.connect ?? `found by its ${flags.topic ? 'topic' : 'token'}`,
    })),
  ].map((one) => ({ ...one, current: one.name === (current ?? LOCAL) }))
  const rows = all.map((one) => [one.current ? '*' : '', one.name, one.cluster])
  return report(invocation, all, alignedLines(['', 'NAME', 'CLUSTER'], rows))
}

async function addContext(
  invocation: Invocation,
  saved: SavedContexts,
  name: string,
): Promise<number> {
  if (!NAME.test(name) || name === LOCAL) {
    throw new UsageError(
      `a context name must have 1 to 64 letters, digits, ".", "-" or "_", must not begin with "." or "-", and must not be "${LOCAL}"`,
    )
  }
  const others = saved.contexts.filter((one) => one.name !== name)
  if (others.length >= CONTEXTS_MAX)
    throw new UsageError(`the limit of ${CONTEXTS_MAX} contexts is reached; remove one first`)
  const before = saved.contexts.find((one) => one.name === name)?.flags ?? {}
  const flags = withKept(await flagsOf(invocation), before)
  const dropped = Object.keys(before).filter((flag) => !(flag in flags))
  const isUsed = switchFlag(invocation, 'use')
  const current = isUsed ? name : saved.current
  saveContexts(invocation.io.env, { current, contexts: [...others, { name, flags }] })
  if (dropped.length > 0)
    warn(invocation.io, `${name} no longer has its earlier ${flagsText(dropped)}`)
  const line = isUsed
    ? `Saved ${name}. ${goesTo(name)}`
    : advice`Saved ${name}. Give --context ${name}, or choose it: ${locally(`context use ${name}`)}`
  return report(invocation, { added: name }, [line])
}

/**
 * When a context is saved again, the flags that are now omitted keep their values. That holds only
 * if the address is the same, because a credential must not reach another cluster. A new token or
 * topic replaces both the old token and the old topic.
 */
function withKept(given: Context['flags'], before: Context['flags']): Context['flags'] {
  const addressOf = ({ data, connect, topic, token }: Context['flags']) =>
    data ?? connect ?? topic ?? token?.split('.').at(-1)
  if (addressOf(given) !== addressOf(before)) return given
  const { token: _, topic: __, ...settings } = before
  return { ...((given.token ?? given.topic) === undefined ? before : settings), ...given }
}

function flagsText(names: readonly string[]): string {
  return names.map((name) => `--${name}`).join(', ')
}

/**
 * Returns the flags to save in a context. Paths become absolute, because later commands run in
 * other folders.
 */
async function flagsOf(invocation: Invocation): Promise<Context['flags']> {
  const roams = roamingTokenOf(bareToken(textFlag(invocation, 'token') ?? '')) !== null
  if (!roams && CLUSTER_FLAGS.every((flag) => textFlag(invocation, flag) === null)) {
    throw new UsageError(
      'a context needs --connect, --topic, --topic-file or --data, or a roaming --token',
      advice`${HELP}\n${BECOME_ADMIN}`,
    )
  }
  const names = ['connect', 'data', 'token', 'tls-ca', 'bootstrap']
  const [connect, data, token, ca, bootstrap] = names.map((flag) => textFlag(invocation, flag))
  const topic = await topicToSave(invocation)
  return {
    ...(typeof connect === 'string' && { connect: connectUrls(connect).join(',') }),
    ...(topic !== null && { topic }),
    ...(bootstrap && { bootstrap }),
    ...(typeof data === 'string' && { data: resolve(data) }),
    ...(token && { token }),
    ...(ca && { 'tls-ca': resolve(ca) }),
  }
}

/**
 * Returns the topic in canonical form. If version 0.1.0 read the input as a different topic, and
 * this machine is not known to use that older reading, it returns the input as typed: only the
 * cluster knows which reading applies.
 */
async function topicToSave(invocation: Invocation): Promise<string | null> {
  const source = wantedTopic(invocation)
  if (source === null) return null
  const named = namedTopic(invocation, source)
  const topic = await named.here()
  const { text, former } = named.written
  return former === null || former === topic ? spelledTopic(parseTopic(topic).text) : text
}

function useContext(invocation: Invocation, saved: SavedContexts, name: string): number {
  const current = name === LOCAL ? null : contextCalled(name, saved).name
  saveContexts(invocation.io.env, { ...saved, current })
  return report(invocation, { current: name }, [goesTo(current)])
}

function removeContext(invocation: Invocation, saved: SavedContexts, name: string): number {
  const gone = contextCalled(name, saved)
  const current = saved.current === name ? null : saved.current
  const contexts = saved.contexts.filter((one) => one !== gone)
  saveContexts(invocation.io.env, { current, contexts })
  return report(invocation, { removed: name }, [`Removed ${name}. ${goesTo(current)}`])
}

function goesTo(current: string | null): string {
  return `Commands go to ${current ?? 'the nodes of this machine'}.`
}
