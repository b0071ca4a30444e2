/**
 * How the command line shows advised commands (base/pure/advice.ts). One for the cluster gets the
 * flags that chose the cluster. Without them, a hint from `--context staging` would act on the
 * default cluster when it is pasted.
 */
import { render } from '../base/pure/advice.ts'
import { pastable } from '../options/data-flag.ts'
import { type Invocation, type Io, textFlag } from './command.ts'
import { commandAt } from './installation.ts'
import type { Aim } from './output/types.ts'

const SHOWN = ['context', 'connect', 'data', 'topic-file', 'config', 'bootstrap', 'tls-ca']
/** These get a placeholder, which a shell refuses. They come last, so that it redirects nothing. */
const SECRET = ['topic', 'token']
/** With one of these, the caller may have only a token, and no topic. */
const AWAY = ['context', 'token']

/** Returns the words of a command line for another machine, where its cluster flags are wrong. */
export function wordsElsewhere(argv: readonly string[]): string {
  const flags = [...SHOWN, ...SECRET].map((name) => `--${name}`)
  return argv
    .filter(
      (word, at) => !flags.includes(word.replace(/=.*/s, '')) && !flags.includes(`${argv[at - 1]}`),
    )
    .map(pastable)
    .join(' ')
}

/** `invocation` must not have the flags of its saved context yet. */
export function aimOf(invocation: Pick<Invocation, 'flags'>, env: Io['env']): Aim {
  const flags = [...SHOWN, ...SECRET].flatMap((name) => {
    const value = textFlag(invocation, name)
    if (value === null) return []
    return ` --${name} ${SECRET.includes(name) ? `<${name}>` : pastable(value)}`
  })
  const mayBeAway = AWAY.some((name) => textFlag(invocation, name) !== null)
  return (text) =>
    render(text, (command) => {
      const { words, on } = command
      const hasFlags = on === 'cluster' || (on === 'member' && !mayBeAway)
      return `${commandAt(command, env)} ${words}${hasFlags ? flags.join('') : ''}`
    })
}
