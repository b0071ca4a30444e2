/**
 * `raft-p2p start`: `join` for a cluster that begins with one machine. It makes and keeps the
 * topic, serves files and apps, and prints the next steps. Only invitations admit nodes to the
 * cluster that it founds, and only tokens admit clients.
 */

import { advice, joined, locally, plainFields } from '../../base/pure/advice.ts'
import {
  archive,
  dataRoot,
  directoryAt,
  holdsNode,
  takeDirectory,
} from '../../directory/directory.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import type { GivenOptions } from '../../options/config.ts'
import { pastable } from '../../options/data-flag.ts'
import type { Log } from '../../options/log.ts'
import { inviteOf, parseTopic } from '../../options/topic.ts'
import type { LocalNode } from '../../server/local-node.ts'
import { CommandError, dataFlag, type Run, switchFlag, textFlag, UsageError } from '../command.ts'
import { typedFlags, wordsOf } from '../service/kept.ts'
import { givenOf, givenTopic, launch, optionsOf } from './join.ts'
import { flagsOfJoin, hasKeptFlags, keepFlags, keptFlags, SERVED } from './kept-flags.ts'
import { keepInvitation } from './kept-invitation.ts'
import { printNextSteps } from './next-steps.ts'
import { anewHint, type Choice, chooseNode, type Wish } from './start-choice.ts'

export const start: Run = async (invocation) => {
  const { env } = invocation.io
  const given = new Map(givenOf(invocation))
  const named = await givenTopic(invocation, given)
  const flags = typedFlags(invocation)
  const wish: Wish = {
    topic: named?.topic ?? null,
    data: given.get('data')?.text ?? null,
    isNew: switchFlag(invocation, 'new'),
    env,
    command: joined([locally('start'), ...flags], ' '),
  }
  const choice = await chooseNode(wish)
  const { kind, topic, data } = choice
  const ofJoin = switchFlag(invocation, 'as-before') ? joinFlagsOf(choice, wish) : undefined
  const earlier = keptFlags(dataRoot(env), data, textFlag(invocation, 'without'), ofJoin)
  // Remembered flags are not used with a config file. That file is the complete configuration, so
  // deleting a key from it must turn the option off.
  const isRepeated = (kind === 'member' || kind === 'former') && !invocation.config
  const isDefault = (flag: string, text: string): boolean =>
    SERVED.includes(flag) && text === 'true'
  const kept = new Map(
    [...earlier].filter(
      ([flag, { text }]) => isRepeated && !given.has(flag) && !isDefault(flag, text),
    ),
  )
  for (const [flag, value] of kept) given.set(flag, value)
  const keptWords = wordsOf(kept).map(pastable)
  const added = addedFlags(given)
  for (const flag of added) given.set(flag, { text: 'true', origin: `--${flag}` })
  // The node may create a cluster on its own, unless the user gave the topic. That topic may belong
  // to an existing cluster whose members are off.
  const isAlone = kind !== 'given' && !given.has('expect') && !given.has('founders')
  // The default `--expect 1` must not count as explicit. Otherwise a cluster that was created by
  // three nodes would warn that the flag differs from its setting.
  const explicit = new Set(given.keys())
  if (isAlone) given.set('expect', { text: '1', origin: '--expect' })
  // A topic that the user has brought is the secret that other machines and clients already share.
  const isInviteOnly = kind === 'new'
  const options = { ...optionsOf(invocation, given, topic), data, explicit, isInviteOnly }
  if (kind === 'new' && (options.expect > 1 || options.founders.length > 0))
    throw new UsageError(
      '--expect above 1 and --founders need a topic that the founders share, but none is given',
      'Leave the flag out, and add the other machines later',
    )
  // `start n1` looks like the reverse of `stop n1`, and would make "n1" the secret of a new
  // cluster.
  const { isPhrase, clusterId: invited, invitation } = parseTopic(topic)
  if (kind === 'given' && isPhrase && invited === null && !options.allowPhrase)
    throw new UsageError(
      'start takes an invitation or a generated topic, but this is a phrase, which can be guessed',
      'Leave it out, or accept it with --allow-phrase',
    )
  if (!switchFlag(invocation, 'print-config')) await prepareDirectory(choice)

  const keep = (node: LocalNode, log: Log): void => {
    const clusterId = node.status().clusterId ?? invited
    try {
      keepFlags(dataRoot(env), node.directory, given)
      if (clusterId !== null) keepInvitation(dataRoot(env), inviteOf(topic, clusterId, invitation))
    } catch (error) {
      const reason = (error as Error).message
      log('warn', 'file.not-written', { name: 'the invitation and flags that start keeps', reason })
    }
  }
  return launch(invocation, {
    command: 'start',
    options,
    settled: named ?? { topic, reading: 'plain' },
    onStarted(node, log) {
      keep(node, log)
      if (kind === 'new') node.skipSearch()
      if (kept.size > 0)
        log('info', 'config.kept', {
          text: `Kept from the last start: ${keptWords.join(' ')}. --without FLAG drops one.`,
        })
      if (kind !== 'former') return
      const detail = advice`this node has no data of cluster ${invited}, which this machine has belonged to. It waits for a member, and enters as a new one. If none is left, stop it and restore a backup. ${anewHint(wish)}`
      log('warn', 'node.returning', plainFields({ detail }))
    },
    async onReady(node, log) {
      keep(node, log)
      const serviceFlags = [...flags, ...keptWords, ...added.map((flag) => `--${flag}`)]
      await printNextSteps(invocation, { node, options, given, serviceFlags })
    },
  })
}

/**
 * Returns the flags of the last `join`, for `--as-before`. Returns undefined if `start` ran the
 * node last, so that repeating `start --as-before` is not an error.
 */
function joinFlagsOf({ kind, data }: Choice, { env }: Wish): readonly string[] | undefined {
  if ((kind === 'member' || kind === 'former') && data !== null) {
    const flags = flagsOfJoin(data)
    if (flags !== undefined || hasKeptFlags(dataRoot(env), data)) return flags
  }
  throw new UsageError(
    '--as-before needs a node whose last flags are known, but found none',
    'Name its directory with --data, or repeat the command that has run it',
  )
}

/**
 * Returns the flags that `start` turns on by default. There are none with a custom state machine,
 * because files and apps need the key-value store.
 */
function addedFlags(given: GivenOptions): string[] {
  if (given.has('machine') || given.has('machine-exec')) return []
  return SERVED.filter((flag) => !given.has(flag))
}

async function prepareDirectory({ kind, data }: Choice): Promise<void> {
  if (data === null) return
  if ((await directoryAt(nodeDisk, data, { discovery: '', slot: null })).live)
    throw new CommandError(
      'locked',
      `the node of ${data} already runs`,
      advice`See it with: ${locally(`status ${dataFlag(data)}`)}\nA second node on this machine needs an invitation and its own --data DIR`,
    )
  if (kind !== 'new' || !holdsNode(nodeDisk, data)) return
  // The directory may hold a node that never became a member, such as one left by a `join` that
  // found no peers. Archive it, because it ties the directory to its old topic.
  const { lock } = await takeDirectory(nodeDisk, { data })
  try {
    archive(nodeDisk, data)
  } finally {
    await lock.release()
  }
}
