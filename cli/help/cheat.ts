/** `raft-p2p cheat`: prints worked examples. It needs no cluster. */

import pc from 'picocolors'
import { advice, locally } from '../../base/pure/advice.ts'
import { type Run, report } from '../command.ts'
import { alignedLines } from '../output/tables.ts'
import { CHEAT_SHEETS, type CheatSheet } from './cheat-sheets.ts'

export const list: Run = async (invocation) => {
  const rows = Object.entries(CHEAT_SHEETS).map(([name, { help }]) => [name, help])
  const lines = [
    ...alignedLines(['SUBJECT', 'SHOWS'], rows),
    '',
    advice`Try: ${locally('cheat lock')}`,
  ]
  return report(invocation, Object.fromEntries(rows), lines)
}

export function show(subject: string, sheet: CheatSheet): Run {
  return async (invocation) => {
    const { io } = invocation
    const { dim } = pc.createColors(io.stdout.isTTY === true && !io.env.NO_COLOR)
    const lines = sheet.script.split('\n').map((line) => (line.startsWith('#') ? dim(line) : line))
    return report(invocation, { subject, ...sheet }, lines)
  }
}
