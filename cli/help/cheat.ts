/** `raft-p2p cheat`: prints worked examples. It needs no cluster. */
import pc from 'picocolors'
import { type Run, report, UsageError } from '../command.ts'
import { alignedLines } from '../output/tables.ts'
import { CHEAT_SHEETS } from './cheat-sheets.ts'

export const cheat: Run = async (invocation) => {
  const { args, io } = invocation
  const [subject] = args
  if (subject === undefined) {
    const rows = Object.entries(CHEAT_SHEETS).map(([name, { help }]) => [name, help])
    const lines = [...alignedLines(['SUBJECT', 'SHOWS'], rows), '', 'Try: raft-p2p cheat lock']
    return report(invocation, Object.fromEntries(rows), lines)
  }
  const sheet = Object.hasOwn(CHEAT_SHEETS, subject) ? CHEAT_SHEETS[subject] : undefined
  if (sheet === undefined) {
    const hint = `There are: ${Object.keys(CHEAT_SHEETS).join(', ')}`
    throw new UsageError(`there are no examples for ${subject}`, hint)
  }
  const { dim } = pc.createColors(io.stdout.isTTY === true && !io.env.NO_COLOR)
  const lines = sheet.script.split('\n').map((line) => (line.startsWith('#') ? dim(line) : line))
  return report(invocation, { subject, ...sheet }, lines)
}
