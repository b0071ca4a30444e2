/** The site of the documentation. It holds the simulator's page, so it needs dist/. */
import { dirname, join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { makeSite } from '../../../web/site/site.ts'
import { projectFiles } from '../../tidy/source.ts'

const files = makeSite()

const site = suite('site')

site('every link leads to a file of the site, and to a heading in it', () => {
  const pages = [...files].filter(([, content]) => typeof content === 'string')
  const links = pages.flatMap(([page, html]) =>
    [...String(html).matchAll(/ (?:href|src)="(?!\w+:)([^"#]*)#?([^"]*)"/g)].map(
      ([, path, anchor]) => ({ page, target: path ? join(dirname(page), path) : page, anchor }),
    ),
  )
  assert.ok(links.length > 1000, `${links.length} links`)
  const dead = links.filter(
    ({ target, anchor }) => !files.get(target)?.includes(anchor ? `id="${anchor}"` : ''),
  )
  assert.equal(dead, [])
})

site('the first page leads to each page of docs/, and to the simulator', () => {
  const pages = projectFiles().filter((path) => /^docs\/\w+\/[a-z-]+\.md$/.test(path))
  assert.ok(pages.length > 30, `${pages.length} pages`)
  const wanted = [...pages.map((path) => path.replace(/md$/, 'html')), 'simulator.html']
  const missing = wanted.filter((path) => !files.get('index.html')?.includes(`href="${path}"`))
  assert.equal(missing, [])
})

site.run()
