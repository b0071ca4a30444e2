/**
 * Adds the flags that chose a command's cluster to each command that it advises. Without them, a
 * hint from `--context staging` would act on the default cluster when it is pasted.
 */
import { plain, plainCommand, render } from '../base/pure/advice.ts'
import { pastable } from '../options/data-flag.ts'
import { type Invocation, type Io, textFlag } from './command.ts'
import { type Entry, nameOf } from './declaration.ts'
import { archiveCommand } from './installation.ts'
import type { Aim } from './output/types.ts'
import { routeOf } from './route.ts'

const SHOWN = ['context', 'connect', 'data', 'topic-file', 'config', 'bootstrap', 'tls-ca']
/** These get a placeholder, which a shell refuses. They come last, so that it redirects nothing. */
const SECRET = ['topic', 'token']
/** An advised command ends at punctuation, at an operator of the shell, or with its line. */
const WORD = /(?:'[^']*'|\\'|"[^"\n]*"|<\w[\w -]*>|[^\s'"`<>|&;(),.#]|[,.]+(?=[^\s`)])|(?<= )\.+)+/
const COMMAND = new RegExp(`(?<=^|[\\s\`(])raft-p2p((?: (?!-- )${WORD.source})+)`, 'g')
const PROGRAM = /(?<=^|[\s`(])(sudo (?:\w+=\S+ )*)?raft-p2p(?= ([\w-]+))/g
/** sudo replaces the PATH, on RHEL by one without /usr/local/bin. */
const SUDO_PATH = '/usr/bin'
const NEEDS_NO_FLAGS = /^--(help|context|connect|data|topic|topic-file|config)(=|$)/
/** Advice may send these to another machine, where the flags would be wrong. */
const OF_A_MACHINE = ['status', 'doctor', 'serve', 'invite', 'token show', 'user list']
const ELSEWHERE = /\b(on|beside|from a|there|each voter)\b|^\s*$/i
/** A node that is no member says this, and the flags would lead back to it. */
const ON_A_MEMBER = /\bon a member\b/i

/** `invocation` must not have the flags of its saved context yet. */
export function aimOf(invocation: Pick<Invocation, 'flags'>, table: readonly Entry[]): Aim {
  const flags = [...SHOWN, ...SECRET].flatMap((name) => {
    const value = textFlag(invocation, name)
    if (value === null) return []
    return ` --${name} ${SECRET.includes(name) ? `<${name}>` : pastable(value)}`
  })
  return (text, lead = '') =>
    typeof text !== 'string'
      ? render(text, (one) => plainCommand(one) + (one.on === 'cluster' ? flags.join('') : ''))
      : text.replace(COMMAND, (command, rest: string, at: number) => {
          const words = rest.trim().split(' ')
          const spec = routeOf(words, table)?.spec
          if (spec === undefined || !('context NAME' in spec.flags)) return command
          const before = lead + text.slice(text.lastIndexOf('\n', at) + 1, at)
          const isElsewhere = (OF_A_MACHINE.includes(nameOf(spec)) ? ELSEWHERE : ON_A_MEMBER).test(
            before,
          )
          const isWrapped = text[at - 1] === '`' && text[at + command.length] !== '`'
          if (isElsewhere || isWrapped || words.some((one) => NEEDS_NO_FLAGS.test(one)))
            return command
          return command + flags.join('')
        })
}

/** Names an archive's command by its path, where the shell or sudo would not find it. */
export function programAim(env: Io['env'], table: readonly Entry[]): Aim {
  return (text) =>
    plain(text).replace(PROGRAM, (found, sudo: string | undefined, word: string) => {
      if (word !== '--help' && !table.some(({ usage }) => usage.split(' ')[0] === word))
        return found
      return (sudo ?? '') + (archiveCommand(sudo ? { ...env, PATH: SUDO_PATH } : env) ?? 'raft-p2p')
    })
}
