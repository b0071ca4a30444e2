/**
 * Completes the commands that hints suggest (base/pure/advice.ts). A suggested command that talks
 * to the cluster gets the flags with which the user chose the cluster. Without them, a hint from
 * `--context staging` would act on the default cluster when it is pasted.
 */
import { render } from '../base/pure/advice.ts'
import { pastable } from '../options/data-flag.ts'
import { type Invocation, type Io, textFlag } from './command.ts'
import { commandAt } from './installation.ts'
import type { AddClusterFlags } from './output/types.ts'

const SHOWN = ['context', 'connect', 'data', 'topic-file', 'config', 'bootstrap', 'tls-ca']
/**
 * A hint shows these flags with a placeholder, such as `<token>`, which a shell refuses to run.
 * They come last, so that the shell cannot take `>` and the next word for a redirection.
 */
const SECRET = ['topic', 'token']
/** A user who gives one of these flags may have only a token, and not the topic. */
const AWAY = ['context', 'token']

/**
 * Returns the command line without the flags that choose the cluster, for use on another machine,
 * where those flags would be wrong.
 */
export function wordsElsewhere(argv: readonly string[]): string {
  const flags = [...SHOWN, ...SECRET].map((name) => `--${name}`)
  return argv
    .filter(
      (word, at) => !flags.includes(word.replace(/=.*/s, '')) && !flags.includes(`${argv[at - 1]}`),
    )
    .map(pastable)
    .join(' ')
}

/**
 * Returns a function that renders a hint, and adds the cluster flags of `invocation` to the
 * commands in it. Call it before a saved context is merged into the flags, so that hints repeat
 * only what the user typed.
 */
export function clusterFlagAdder(
  invocation: Pick<Invocation, 'flags'>,
  env: Io['env'],
): AddClusterFlags {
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
