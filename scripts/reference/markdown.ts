/** The pieces that all generated pages are made of. */

export interface Page {
  readonly title: string
  /** Paragraphs, headings and tables. */
  readonly blocks: readonly string[]
  /** What a contributor must add or remove before the page is complete. */
  readonly problems: readonly string[]
}

export function textOf({ title, blocks }: Page): string {
  const note = 'Generated from the code by `npm run reference`. Do not edit this page.'
  return `${[`# ${title}`, note, ...blocks.filter((block) => block !== '')].join('\n\n')}\n`
}

export function code(text: string): string {
  return `\`${text}\``
}

export function fenced(language: string, text: string): string {
  return `\`\`\`${language}\n${text}\n\`\`\``
}

/** Outside code spans, Markdown would take `<name>` for an HTML tag. */
export function prose(text: string): string {
  return text.replace(/`[^`]*`|</g, (found) => (found === '<' ? '&lt;' : found))
}

/** Empty without rows. */
export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  if (rows.length === 0) return ''
  const cell = (text: string): string => prose(text).replaceAll('|', '\\|').replace(/\s+/g, ' ')
  const line = (cells: readonly string[]): string => `| ${cells.map(cell).join(' | ')} |`
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n')
}

/** Compares the names in the code with those in a table of descriptions, which `where` names. */
export function mismatches(inCode: Iterable<string>, described: object, where: string): string[] {
  const names = [...new Set(inCode)]
  const missing = names.filter((name) => !(name in described))
  const stale = Object.keys(described).filter((name) => !names.includes(name))
  return [
    ...missing.map((name) => `${where} lacks "${name}"`),
    ...stale.map((name) => `${where} has "${name}", which is not in the code`),
  ]
}
