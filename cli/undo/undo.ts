/** `undo`: reads the command line, asks, and prints what `backup/undo/` has done. */
import { runUndo } from '../../backup/undo/undo.ts'
import { checkWanted, SCHEDULED, type UndoKind, type Wanted } from '../../backup/undo/wanted.ts'
import { openRepository } from '../backup/given.ts'
import {
  type Invocation,
  type Run,
  report,
  switchFlag,
  textFlag,
  UsageError,
  warn,
} from '../command.ts'
import { confirmOnTerminal, isAsked } from '../output/confirm.ts'
import { withProgress } from '../output/progress.ts'
import { atAnyEnd } from '../signals.ts'
import { withPoints } from './calls.ts'
import { whenOf } from './when.ts'

const TARGET_FLAGS = ['from', 'key-file', 'no-encryption']

export function undo(kind: UndoKind): Run {
  return async (invocation) => {
    const wanted = wantedOf(kind, invocation)
    const target = textFlag(invocation, 'from')
    return withPoints(invocation, async (client, points) => {
      let isPlanShown = false
      const { summary, plan, ending } = await runUndo(client, points, wanted, {
        ...(target !== null && {
          openTarget: () =>
            openRepository(invocation, target === SCHEDULED ? undefined : target, client),
        }),
        wantsAdvice: !invocation.json,
        async confirm(lines) {
          if (!invocation.json) report(invocation, null, lines)
          isPlanShown = true
          await confirmOnTerminal(invocation, invocation.json ? lines : [])
          return isAsked(invocation)
        },
        inStage: (stage, work) =>
          withProgress(
            invocation,
            { ...stage, unit: kind === 'files' || kind === 'volume' ? 'files' : 'keys' },
            work,
          ),
        warn: (text) => warn(invocation.io, text),
        atExit: atAnyEnd,
      })
      return report(invocation, summary, isPlanShown ? ending : [...plan, ...ending])
    })
  }
}

function wantedOf(kind: UndoKind, invocation: Invocation): Wanted {
  const { args, flags } = invocation
  const [from = ''] = args
  const wanted = {
    kind,
    from,
    to: textFlag(invocation, 'to') ?? from,
    when: whenOf(invocation),
    isMissingOnly: switchFlag(invocation, 'missing-only'),
    isExact: switchFlag(invocation, 'exact'),
    isWithoutPoint: switchFlag(invocation, 'without-point'),
    isDryRun: switchFlag(invocation, 'dry-run'),
    targetFlags: Object.fromEntries(TARGET_FLAGS.map((flag) => [flag, flags[flag]])),
  }
  checkWanted(wanted)
  const stray = TARGET_FLAGS.find((flag) => textFlag(invocation, 'from') === null && flags[flag])
  if (stray) throw new UsageError(`--${stray} needs --from TARGET, which is missing`)
  return wanted
}
