/** The messages of a node that has too little memory for the data that it should load. Pure. */
import type { MachineMemory } from '../../../base/machine-memory.ts'
import { sizeText } from '../../../diagnosis/finding.ts'
import { memoryFor } from '../../../options/memory.ts'

export function shortageText(
  what: string,
  dataBytes: number,
  { bytes }: MachineMemory,
  neededBytes = memoryFor(dataBytes),
): string {
  return `This node needs about ${sizeText(neededBytes)} of memory for ${what} (${sizeText(dataBytes)}), but has ${sizeText(bytes)}.`
}
