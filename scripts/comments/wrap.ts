/**
 * Wraps comments that stand on lines of their own, which Biome does not do. Tables, indented
 * examples and directives stay as they are.
 */
const COLUMNS = 100
/** The groups are the comment's margin, the indent and bullet after it, and the text. */
const COMMENT = /^( *(?:\/\/|\*) )( *(?:- |\d+\. )?)(\S.*)$/
const ONE_LINE = /^( *)\/\*\* (.*) \*\/$/
const RULER = /^ *\/\/ --- .* -+$/
const VERBATIM = /\S {2,}\S|^\||^```|^biome-ignore|^@ts-|\*\/$/
/** A word includes a short code span, and a number or sign that must not begin a line. */
const WORD = /(?:`[^`]{1,50}`|\S)+(?: (?:[-|]|@\S+|\d+\.|(?<=[Rr]ules? )\d\S*)(?= |$))*/g

export function wrapComments(source: string): string {
  const lines = source.split('\n').flatMap((line) => {
    if (line.length <= COLUMNS) return line
    if (RULER.test(line))
      return line.replace(/-+$/, (_, at) => '-'.repeat(Math.max(1, COLUMNS - at)))
    const [, indent, text] = ONE_LINE.exec(line) ?? []
    return text === undefined ? line : [`${indent}/**`, `${indent} * ${text}`, `${indent} */`]
  })
  const wrapped: string[] = []
  let isFenced = false
  for (let at = 0; at < lines.length;) {
    const line = lines[at++] ?? ''
    const [, margin = '', bullet = '', text = ''] = COMMENT.exec(line) ?? []
    if (text.startsWith('```')) isFenced = !isFenced
    if (text === '' || isFenced || /^ +$/.test(bullet) || VERBATIM.test(text)) {
      wrapped.push(line)
      continue
    }
    const hanging = margin + ' '.repeat(bullet.length)
    const paragraph = [line]
    while (continues(lines[at] ?? '', hanging)) paragraph.push(lines[at++] ?? '')
    wrapped.push(...wrapParagraph(paragraph, hanging))
  }
  return wrapped.join('\n')
}

function continues(line: string, hanging: string): boolean {
  const [, margin, bullet, text = ''] = COMMENT.exec(line) ?? []
  return `${margin}${bullet}` === hanging && !VERBATIM.test(text) && !text.startsWith('@')
}

/** Refills from each long line on, up to a line that fits and ends a sentence. */
function wrapParagraph(lines: readonly string[], hanging: string): string[] {
  const start = lines.findIndex((line) => line.length > COLUMNS)
  if (start === -1) return [...lines]
  const isEnd = (line: string, at: number): boolean =>
    at === lines.length - 1 || (at > start && line.length <= COLUMNS && /[.:]$/.test(line))
  const end = lines.findIndex(isEnd) + 1
  const texts = lines.slice(start, end).map((line) => line.slice(hanging.length))
  const [first, ...words] = texts.join(' ').match(WORD) ?? []
  const filled = lines.slice(0, start)
  let line = `${lines[start]?.slice(0, hanging.length)}${first}`
  for (const word of words) {
    const fits = line.length + 1 + word.length <= COLUMNS
    if (!fits) filled.push(line)
    line = fits ? `${line} ${word}` : hanging + word
  }
  return [...filled, line, ...wrapParagraph(lines.slice(end), hanging)]
}
