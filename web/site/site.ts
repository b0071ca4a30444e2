/**
 * Makes web pages of the README and of every file that its links reach. The headings and tables of
 * docs/README.md are the navigation. All links are relative, and the pages need no script.
 */
import { readFileSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Marked } from 'marked'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
const INDEX = 'docs/README.md'
const SIMULATOR = 'dist/web/simulator.html'
const STYLES = ['web/theme.css', 'web/site/site.css']
/**
 * Files of these types are copied unchanged. Any other file that is not Markdown becomes a page
 * that shows its text.
 */
const COPIED = /\.(png|svg|css|html|json)$/

/** Turns a file of the repository into a link from the present page, and adds it to the site. */
type LinkTo = (source: string) => string

const read = (source: string): Buffer => readFileSync(join(ROOT, source))

/** The content of each file, by its path in the site. Throws if a link names no file. */
export function makeSite(): Map<string, string | Buffer> {
  const files = new Map<string, string | Buffer>()
  const sources = new Set(['README.md'])
  // Iteration over a Set includes items added meanwhile, so this loop also visits the files that
  // `linkTo` adds.
  for (const source of sources) {
    const path = pathOf(source)
    const linkTo: LinkTo = (target) => {
      sources.add(target)
      return relative(dirname(path), pathOf(target))
    }
    files.set(path, COPIED.test(source) ? read(source) : page(source, linkTo))
  }
  return files
}

function pathOf(source: string): string {
  if (source === SIMULATOR) return basename(source)
  if (COPIED.test(source)) return source
  return `${source.replace(/README\.md$/, 'index').replace(/\.md$/, '')}.html`
}

function page(source: string, linkTo: LinkTo): string {
  const text = read(source).toString()
  const markdown = source.endsWith('.md') ? text : `# ${source}\n\n~~~~~\n${text}\n~~~~~`
  const content = render(markdown, (href) => linkTo(join(dirname(source), href)))
  const [, heading = source] = /<h1.*?>(.*)<\/h1>/.exec(content) ?? []
  const title = [...new Set([withoutTags(heading), 'raft-p2p'])].join(' · ')
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${title}</title>
${STYLES.map((style) => `<link rel="stylesheet" href="${linkTo(style)}">`).join('\n')}
<header>
<a class="name" href="${linkTo('README.md')}">raft-p2p</a>
<a href="${linkTo(INDEX)}">All pages</a>
<a class="try" href="${linkTo(SIMULATOR)}">Break a cluster</a>
</header>
<main>${content}</main>
<nav aria-label="Documentation">${navigation(source, linkTo)}</nav>
</html>
`
}

function render(markdown: string, resolve: (href: string) => string): string {
  const marked = new Marked({
    walkTokens(token) {
      if ((token.type !== 'link' && token.type !== 'image') || /^\w+:/.test(token.href)) return
      token.href = token.href.replace(/^[^#]+/, resolve)
    },
    renderer: {
      heading({ tokens, depth }) {
        const html = this.parser.parseInline(tokens)
        const id = anchorOf(html)
        return `<h${depth} id="${id}"><a href="#${id}">${html}</a></h${depth}>\n`
      },
    },
  })
  // Make code blocks and tables focusable, so that wide ones can be scrolled with the keyboard.
  return marked.parse(markdown, { async: false }).replace(/<(pre|table)>/g, '<$1 tabindex="0">')
}

/**
 * Makes the anchor of a heading as repository hosts such as GitHub do, so that the same link works
 * there and on the site.
 */
function anchorOf(html: string): string {
  return withoutTags(html)
    .toLowerCase()
    .replace(/&#?\w+;|[^\w\- ]/g, '')
    .replaceAll(' ', '-')
}

function withoutTags(html: string): string {
  return html.replace(/<[^>]*>/g, '')
}

/**
 * Builds the navigation from each second-level heading of docs/README.md, and the link that begins
 * each table row.
 */
function navigation(present: string, linkTo: LinkTo): string {
  const lines = read(INDEX)
    .toString()
    .matchAll(/^## (.*)|^\| \[(.*?)\]\((.*?)\)/gm)
  const items = [...lines].map(([, heading, name, href = '']) => {
    if (heading !== undefined) return `<h2>${heading}</h2>`
    const source = join(dirname(INDEX), href)
    const current = source === present ? ' aria-current="page"' : ''
    return `<a href="${linkTo(source)}"${current}>${name}</a>`
  })
  return items.join('\n')
}
