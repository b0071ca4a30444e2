/** Reads the files, commands and outputs that a page of the manual prints. */

export interface Part {
  readonly file?: { readonly name: string; readonly text: string }
  readonly commands: string[]
  /** What the page shows of the commands' output. It may be empty. */
  output: string
  /** Whether the page says that this output takes a moment. */
  isLater?: boolean
}

/** Each block, with the paragraph before it. */
const BLOCK = /^((?:(?!```).+\n)*)\n?```(\w*)\n((?:(?!```).*\n)*)```$/gm

export function partsOf(page: string): Part[] {
  const parts: Part[] = []
  let previous = ''
  for (const [, lead = '', language = '', text = ''] of page.matchAll(BLOCK)) {
    const name = /[Ww]rite `(\S+)`[^\n]*:\n$/.exec(lead)?.[1]
    const last = parts.at(-1)
    if (name) parts.push({ file: { name, text }, commands: [], output: '' })
    else if (language === 'sh') parts.push({ commands: text.trimEnd().split('\n'), output: '' })
    else if (language === 'console') {
      for (const one of text.split(/^\$ /m).slice(1)) {
        const [command = '', output = ''] = one.split(/\n(.*)/s)
        parts.push({ commands: [command], output, isLater: / later\b/.test(lead) })
      }
    } else if (last && previous === 'sh' && /^(text)?$/.test(language) && /^$|print:\n$/.test(lead))
      Object.assign(last, { output: text, isLater: / later\b/.test(lead) })
    previous = name ? '' : language
  }
  return parts
}

/**
 * Replaces what differs from run to run: times, ids, sizes, counts of files, host names and
 * padding.
 */
function steady(text: string): string[] {
  return text
    .replace(/\d{4}-\d\d-\d\dT[\d:]+Z|\b[\da-f]{8,}\b|[\d.]+ m?s old/g, '#')
    .replace(/(?<=^\d+ +# +)\d+|(?<=\()\d+(?= files, )/gm, '#')
    .replace(/[\d.]+ (B|[KMG]iB)\b/g, '#')
    .replace(/(?<=http:\/\/)[\w.-]+|^n\d(?= )/gm, '#')
    .split('\n')
    .map((line) => line.replace(/ +/g, ' ').trim())
    .filter((line) => line !== '' && line !== '...')
}

/** Whether the output has the shown lines in their order. A page may leave lines out. */
export function isShownIn(output: string, shown: string): boolean {
  const printed = steady(output)
  let from = 0
  return steady(shown).every((line) => {
    from = printed.indexOf(line, from) + 1
    return from > 0
  })
}
