/**
 * `raft-p2p completion`: shell completion for bash, zsh and fish. On each Tab, the shell's script
 * passes the words to this command, which answers from table.ts. A saved script therefore works
 * with every later version.
 */

import { LOCAL, loadContexts } from '../../locate/saved-contexts.ts'
import { type Invocation, report, UsageError } from '../command.ts'
import { GROUPS } from '../data/commands.ts'
import type { CommandSpec } from '../declaration.ts'

/** The script for each shell. It falls back to file names when this command offers nothing. */
const SCRIPTS: Readonly<Record<string, string>> = {
  bash: `_raft_p2p() {
  local IFS=$'\\n'
  COMPREPLY=($(raft-p2p completion bash -- "\${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null))
}
complete -o default -F _raft_p2p raft-p2p`,
  zsh: `_raft_p2p() {
  local -a offers
  offers=(\${(f)"$(raft-p2p completion zsh -- "\${(@)words[2,CURRENT]}" 2>/dev/null)"})
  if (( $#offers )); then _describe raft-p2p offers; else _files; fi
}
(( $+functions[compdef] )) || { autoload -Uz compinit && compinit -i }
compdef _raft_p2p raft-p2p`,
  fish: `function __raft_p2p
  set -l before (commandline -opc)
  set -l word (commandline -ct)
  raft-p2p completion fish -- $before[2..] "$word" 2>/dev/null | string match -er .
  or __fish_complete_path "$word"
end
complete -c raft-p2p -f -a '(__raft_p2p)'`,
}
/** The separator between a completion and its description. bash shows no descriptions. */
const SEPARATORS: Readonly<Record<string, string>> = { zsh: ':', fish: '\t' }

type Offer = readonly [word: string, help: string]

export function completion(commands: readonly CommandSpec[], invocation: Invocation): number {
  const [shell = '', ...words] = invocation.args
  const script = Object.hasOwn(SCRIPTS, shell) ? SCRIPTS[shell] : undefined
  if (script === undefined) throw new UsageError('completion takes bash, zsh or fish')
  if (words.length === 0) return report(invocation, { script }, [script])
  const contexts = () => loadContexts(invocation.io.env).contexts.map(({ name }) => name)
  const offers = offersFor(commands, words, contexts)
  const separator = SEPARATORS[shell]
  const lines = offers.map(([word, help]) => (separator && help ? word + separator + help : word))
  return report(invocation, Object.fromEntries(offers), lines)
}

/** Returns the completions for the last of `words`. */
export function offersFor(
  commands: readonly CommandSpec[],
  words: readonly string[],
  contexts: () => readonly string[],
): Offer[] {
  const before = words.slice(0, -1)
  const partial = words.at(-1) ?? ''
  const spec = commands.find(
    ({ usage, alias }) =>
      begins(before, fixedWords(usage)) || (alias !== undefined && alias === before[0]),
  )
  const takes = takenBy(before.at(-1), spec)
  const plain = before.filter((word, at) => !word.startsWith('-') && !takenBy(before[at - 1], spec))
  const candidates = (): Offer[] => {
    // The rest of the line belongs to another program, as in `lock name -- make`.
    if (before.includes('--')) return []
    if (before.at(-1) === '--context' || /^context (use|remove)$/.test(before.join(' '))) {
      return [LOCAL, ...contexts()].map((name) => [name, ''])
    }
    if (takes !== undefined)
      return takes.includes('|') ? takes.split('|').map((one) => [one, '']) : []
    return partial.startsWith('-') ? flagOffers(spec) : wordsAfter(commands, plain)
  }
  return candidates().filter(([word]) => word.startsWith(partial))
}

/**
 * Returns the placeholder of the flag in `word`, such as `FILE`, or undefined for a switch and for
 * any other word.
 */
function takenBy(word: string | undefined, spec: CommandSpec | undefined): string | undefined {
  const flags = Object.keys(spec?.flags ?? {}).map((flag) => flag.split(' '))
  return flags.find(([name]) => `--${name}` === word)?.[1]
}

function flagOffers(spec: CommandSpec | undefined): Offer[] {
  const flags = { ...(spec?.flags ?? { version: 'print the version' }), help: 'print the help' }
  return Object.entries(flags).map(([flag, help]) => [`--${flag.split(' ')[0]}`, help])
}

/**
 * Returns the words that can follow `typed` in a command or in one of its usage variants, each with
 * its help text.
 */
function wordsAfter(commands: readonly CommandSpec[], typed: readonly string[]): Offer[] {
  const forms = [
    ...Object.entries(GROUPS),
    ...commands.map(({ usage, help }) => [usage, help] as const),
    ...commands.flatMap((spec) => Object.entries(spec.forms ?? {})),
  ]
  const offers = new Map<string, string>()
  for (const [form, help] of forms) {
    const words = fixedWords(form)
    const next = words[typed.length]
    if (next !== undefined && begins(words, typed) && !offers.has(next)) offers.set(next, help)
  }
  return [...offers]
}

/** Returns the literal words at the start of a usage line: `members add` for `members add <id>`. */
function fixedWords(form: string): string[] {
  const words = form.split(' ')
  const end = words.findIndex((word) => !/^[a-z][a-z0-9-]*$/.test(word))
  return end === -1 ? words : words.slice(0, end)
}

function begins(words: readonly string[], start: readonly string[]): boolean {
  return start.every((word, at) => words[at] === word)
}
