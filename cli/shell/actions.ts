/** Builds the shell's command for a group whose actions have a shell syntax, such as MEMBERS. */
import { UsageError } from '../../base/command-error.ts'
import { escapeControls } from '../../base/text/escape.ts'
import {
  type CommandSpec,
  type Entry,
  type ReadLine,
  type ShellSpec,
  wordOf,
} from '../declaration.ts'
import { LineReader } from '../output/words.ts'
import { actionNamed } from '../spelling.ts'

export type ShellAction = CommandSpec & { readonly shell: ShellSpec }

export function shellActions({ actions = [] }: Entry): ShellAction[] {
  return actions.filter((action): action is ShellAction => action.shell !== undefined)
}

/** Returns undefined if no action of the entry is in the shell. */
export function groupCommand(entry: Entry): ShellSpec | undefined {
  const actions = shellActions(entry)
  if (actions.length === 0) return undefined
  const name = wordOf(entry).toUpperCase()
  const words = actions.map((action) => wordOf(action).toUpperCase())
  const usual = actions.find(({ isDefault }) => isDefault)
  return {
    usage: `${name} ${usual === undefined ? words.join('|') : `[${words.join('|')}]`} ...`,
    // The shell offers only the actions of a command such as `lock`, so the help of the command
    // itself would be wrong here.
    ...('load' in entry && { help: actions.map(({ help }) => help).join('; ') }),
    async load() {
      const readers = new Map<CommandSpec | undefined, ReadLine>()
      for (const action of actions) readers.set(action, await action.shell.load())
      return (line, dotCommands) => {
        const { word, rest } = splitAction(line)
        const action = word === undefined ? usual : actionNamed(word, actions)
        const read = readers.get(action)
        if (read === undefined) {
          const found = word === undefined ? 'has none' : `has ${escapeControls(word)}`
          throw new UsageError(`${name} takes one of ${words.join(', ')}, but ${found}`)
        }
        try {
          return read(rest, dotCommands)
        } catch (error) {
          if (!(error instanceof UsageError) || error.hint !== null) throw error
          throw new UsageError(error.message, `Usage: ${action?.shell?.usage}`)
        }
      }
    },
  }
}

/** Takes the action out of a line. Switches may stand before it. */
function splitAction(line: LineReader): { word: string | undefined; rest: LineReader } {
  const switches: string[] = []
  let word = line.word()
  for (; word?.quoted === false && word.text.startsWith('--'); word = line.word())
    switches.push(word.text)
  return { word: word?.text, rest: new LineReader([...switches, line.rest()].join(' ')) }
}
