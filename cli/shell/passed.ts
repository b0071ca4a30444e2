/**
 * Runs a command-line command from the shell. It gets a process of its own, so that Ctrl-C ends
 * only the command, and its work cannot stall a node in the shell's process. The shell keeps stdin,
 * and shows the command's confirmation prompts on its behalf (output/confirm.ts).
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { onAbort } from '../../client/signals.ts'
import { EXIT, UsageError } from '../command.ts'
import { type Entry, type ShellSpec, wordOf } from '../declaration.ts'
import { CLUSTER } from '../flags.ts'
import type { View } from '../output/types.ts'
import { type LineReader, textOfWord } from '../output/words.ts'
import { ownCommand } from '../own-command.ts'
import { IN_SHELL } from '../stdio.ts'

const CLUSTER_FLAGS = ['context', ...Object.keys(CLUSTER)].map((one) => `--${one.split(' ', 1)[0]}`)

export function passedCommand(entry: Entry): ShellSpec {
  return {
    usage: `${wordOf(entry).toUpperCase()} ...`,
    load: async () => (line) => {
      const words = [wordOf(entry), ...wordsOf(line)]
      return (_, view) => runPassed(words, view)
    },
  }
}

function wordsOf(line: LineReader): string[] {
  const typed = line.words()
  if (typed.some(({ quoted, text }) => !quoted && /^(['\u201c<>]|\|$)/.test(text)))
    throw new UsageError(
      'the shell has double quotes, but no single quotes, pipes or redirections',
      'Write such a word in double quotes, or use the command line',
    )
  const words = typed.map(textOfWord)
  const other = words.find((word) => CLUSTER_FLAGS.includes(word.split('=', 1)[0] ?? ''))
  if (other !== undefined)
    throw new UsageError(`the shell stays with its cluster, and takes no ${other.split('=', 1)[0]}`)
  return words
}

export async function runPassed(words: readonly string[], view: View): Promise<number> {
  const { cluster, confirm, signal, json } = view
  if (cluster === undefined)
    throw new UsageError(`this shell cannot run ${words[0]}: use the command line`)
  const flags = [...cluster.flags, ...(json ? ['--json'] : [])]
  const child = spawn(...ownCommand(...words.toSpliced(1, 0, ...flags)), {
    env: { ...cluster.env, [IN_SHELL]: confirm === null ? 'script' : 'asks' },
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  })
  child.on('message', async (what: string[]) =>
    child.send((await confirm?.(what)) === true, () => {}),
  )
  const cancel = signal && onAbort(signal, () => child.kill('SIGINT'))
  const [code] = await once(child, 'exit').finally(cancel)
  return code ?? EXIT.error
}
