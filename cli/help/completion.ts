/**
 * `raft-p2p completion`: shell completion for bash, zsh and fish. On each Tab, the shell's script
 * passes the words to this command, which answers from table.ts. A saved script therefore works
 * with every later version.
 */

import { LOCAL, loadContexts } from '../../client/locate/saved-contexts.ts'
import { type Run, report } from '../command.ts'
import { commandsOf, type Entry, wordOf } from '../declaration.ts'
import { type Flags, flagName, placeholderOf } from '../flags.ts'
import { routeOf } from '../route.ts'

export type ShellName = 'bash' | 'zsh' | 'fish'

/** The script for each shell. It falls back to file names when this command offers nothing. */
const SCRIPTS: Readonly<Record<ShellName, string>> = {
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

export function completion(shell: ShellName, table: readonly Entry[]): Run {
  return async (invocation) => {
    const script = SCRIPTS[shell]
    const words = invocation.args
    if (words.length === 0) return report(invocation, { script }, [script])
    const contexts = () => loadContexts(invocation.io.env).contexts.map(({ name }) => name)
    const offers = offersFor(table, words, contexts)
    const separator = SEPARATORS[shell]
    const lines = offers.map(([word, help]) => (separator && help ? word + separator + help : word))
    return report(invocation, Object.fromEntries(offers), lines)
  }
}

/** Returns the completions for the last of `words`. */
export function offersFor(
  table: readonly Entry[],
  words: readonly string[],
  contexts: () => readonly string[],
): Offer[] {
  const partial = words.at(-1) ?? ''
  const all = candidates(table, words.slice(0, -1), { isFlag: partial.startsWith('-'), contexts })
  return all.filter(([word]) => word.startsWith(partial))
}

function candidates(
  table: readonly Entry[],
  before: readonly string[],
  { isFlag, contexts }: { readonly isFlag: boolean; readonly contexts: () => readonly string[] },
): Offer[] {
  // The rest of the line belongs to another program, as in `lock name -- make`.
  if (before.includes('--')) return []
  const route = routeOf(before, table)
  if (route === undefined) {
    if (isFlag) return flagOffers({ version: 'print the version' })
    return before.length === 0 || `${before}` === 'help' ? wordOffers(table) : []
  }
  const { entry, spec, words, action } = route
  // Until the action is typed, the flags of all actions may follow.
  const specs = action === undefined || spec === undefined ? commandsOf(entry) : [spec]
  const last = before.at(-1) ?? ''
  const takes = placeholderOf(last, specs)
  const needsContext = spec?.usage.endsWith('<context>') === true && words.length === 0 && !isFlag
  if (last === '--context' || needsContext) return [LOCAL, ...contexts()].map((name) => [name, ''])
  if (takes) return takes.includes('|') ? takes.split('|').map((one) => [one, '']) : []
  if (isFlag) return flagOffers(Object.assign({}, ...specs.map(({ flags }) => flags)))
  return action === undefined ? wordOffers(entry.actions ?? []) : []
}

function wordOffers(entries: readonly Entry[]): Offer[] {
  return entries.map((entry) => [wordOf(entry), entry.help])
}

function flagOffers(flags: Flags): Offer[] {
  const all = Object.entries({ ...flags, help: 'print the help' })
  return [...new Map(all.map(([flag, help]) => [`--${flagName(flag)}`, help]))]
}
