/** What a finding is, and the words and steps that several findings share. */

import {
  locally,
  onCluster,
  onMachine,
  onMember,
  plainFields,
  type Text,
} from '../base/pure/advice.ts'
import { durationText, sizeText } from '../base/pure/amounts.ts'
import type { MemberStatus, NodeStatus } from '../protocol/status.ts'
import { type FindingKind, type KINDS, type Severity, specOf } from './kinds.ts'

export interface Step {
  /** What to do and where, as a sentence without its final punctuation. */
  readonly text: string
  /** The command to run there, if there is one. */
  readonly command: string | null
}

export interface Finding {
  /** A stable name, such as `disk-full`. Several findings may have the same kind. */
  readonly kind: FindingKind
  /** How urgent it is. */
  readonly severity: Severity
  /** The names of the members at fault; empty when it is the whole cluster. */
  readonly members: readonly string[]
  /** Distinguishes the finding from others of its kind, for example by a domain's name. */
  readonly subject?: string
  /** The kind of the finding that explains this one. `status` then prints only the cause. */
  readonly causedBy?: FindingKind
  /** What is wrong, in whole sentences. */
  readonly problem: string
  /** The remedy: its steps, in the order in which to try them. */
  readonly steps: readonly Step[]
  /** When it began, in ISO 8601 and UTC; null when it is unknown. */
  readonly since: string | null
}

/** Builds a finding. By default it is about the whole cluster, with the kind's usual severity. */
export function finding<Kind extends FindingKind>(
  kind: Kind,
  parts: { readonly problem: Text } & Partial<Omit<Finding, 'kind' | 'severity' | 'problem'>> & {
      readonly severity?: (typeof KINDS)[Kind]['severities'][number]
    },
): Finding {
  return plainFields({
    kind,
    severity: specOf(kind).severities[0],
    members: [],
    steps: [],
    since: null,
    ...parts,
  })
}

export function step(text: Text, command: Text | null = null): Step {
  return plainFields({ text, command })
}

export const JOIN = locally('join <topic>')

/**
 * Returns the step that adds the machine which `where` describes. It uses `invite` instead of the
 * topic, because with the topic alone, new machines that cannot reach the cluster could create a
 * second one.
 */
export function inviteStep(purpose: string, where = 'the new machine'): Step {
  return step(
    `${purpose}. Run this on a member, and paste the line that it prints on ${where}`,
    onMember('invite'),
  )
}

/**
 * Returns the arguments that select a member's node on its machine: its name and, if known, its
 * data directory. With them, a command fails on the wrong machine, and cannot pick another node on
 * the right one.
 */
export function nodeWords(status: NodeStatus, name: string): string {
  const directories = (status.reports ?? [])
    .filter(({ memberId }) => memberOf(status, memberId)?.name === name)
    .map(({ directory }) => ` --data ${shellWord(directory, '<data directory>')}`)
  return shellWord(name, '<name>') + (directories.length === 1 ? directories[0] : '')
}

/**
 * `words` are the arguments that select the node (`nodeWords`). If it is running, `rejoin` stops it
 * after asking for confirmation.
 */
export function rejoinCommand(words: string): Text {
  return locally(`rejoin ${words}`)
}

/**
 * Returns the command that admits a node. It uses the whole key: a stranger can take any name, and
 * make a key with the same prefix.
 */
export function admitCommand(nodeId: string, isAskedOfMember = true): Text {
  const words = `members add ${shellWord(nodeId, '<whole key>')}`
  // If the status came from the waiting node, the user's cluster flags would select that node and
  // not a member, so they are left out.
  return isAskedOfMember ? onCluster(words) : onMachine('a member', words)
}

export function memberOf(status: NodeStatus, memberId: number | null): MemberStatus | undefined {
  return status.members.find((member) => member.memberId === memberId)
}

/**
 * Returns how a command should refer to the member: by name, or by memberId if the name is
 * ambiguous or unsafe in a shell.
 */
export function idOf({ members }: NodeStatus, { memberId, name }: MemberStatus): string {
  const isUnique = members.filter((member) => member.name === name).length === 1
  return isUnique && !/^[\da-f]+$/i.test(name) ? shellWord(name, `${memberId}`) : `${memberId}`
}

export function namesOf({ members }: NodeStatus, ids: readonly number[]): string[] {
  return members.filter(({ memberId }) => ids.includes(memberId)).map(({ name }) => name)
}

/** Joins names as in "n1, n2 and n3". */
export function listed(names: readonly string[]): string {
  return names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`
}

/**
 * Makes a name or path safe in a command that an operator pastes into a shell, because it may come
 * from another machine. A text with spaces is quoted, and one with other special characters is
 * replaced by `placeholder`.
 */
export function shellWord(text: string, placeholder: string): string {
  if (/^[\w/][\w./@:+-]*$/.test(text)) return text
  return /^[\w/][\w./@:+ -]*$/.test(text) ? `'${text}'` : placeholder
}

export { durationText, sizeText }
