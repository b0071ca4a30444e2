/** Bundles an HTML file that a Bun server imports for a route, with its scripts and styles. */
import { hash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { dirname, extname, join, resolve } from 'node:path'
import type { Plugin } from 'esbuild'
import { contentType } from 'mime-types'
import { mediaTypeOfName } from '../../../base/media-types.ts'
import type { Job } from '../project/compile.ts'
import { loadEsbuild } from '../project/esbuild.ts'
import { sourceText } from '../project/project-text.ts'
import { isFile } from './manifests.ts'

const REFERENCE =
  /(<(?:script|link|img|source|video|audio)\b[^>]*?\s(?:src|href)=["'])([^"':]+)(?=["'])/g
const COPIED = 'svg png jpg jpeg gif webp avif ico woff woff2 ttf otf'.split(' ')
const PREFIX = '/_bun'

/** The module's value is a Response, with the further routes in `parts`. */
export function bunPages(job: Job): Plugin {
  return {
    name: 'bun pages',
    setup({ onLoad }) {
      onLoad({ filter: /\.html$/, namespace: 'file' }, async ({ path, with: { type } }) => {
        if (type !== undefined) return null
        let html = sourceText(path)
        const parts = new Map<string, Uint8Array>()
        for (const [whole, tag = '', name = ''] of [...html.matchAll(REFERENCE)]) {
          const file = join(dirname(path), name)
          if (!isFile(file)) continue
          const [url, style] = await addParts(file, job, parts)
          const link = style === undefined ? '' : `<link rel="stylesheet" href="${style}">`
          const start = tag.replace('<script', '<script type="module"')
          html = html.replace(whole, () => link + start + url)
        }
        const routes = [...parts].map(([url, bytes]) => `"${url}": ${responseOf(url, bytes)}`)
        const page = responseOf(path, Buffer.from(html))
        return { contents: `export default Object.assign(${page}, { parts: { ${routes} } })` }
      })
    },
  }
}

/** Returns the URL of the file, and that of the styles which a script imports. */
async function addParts(
  file: string,
  { options, mode, touch }: Job,
  parts: Map<string, Uint8Array>,
): Promise<string[]> {
  touch(file)
  if (!/\.(css|m?[jt]sx?)$/.test(file)) {
    const bytes = readFileSync(file)
    const url = `${PREFIX}/${hash('sha256', bytes).slice(0, 16)}${extname(file)}`
    parts.set(url, bytes)
    return [url]
  }
  const { build } = loadEsbuild()
  const { outputFiles, metafile } = await build({
    absWorkingDir: options.root,
    entryPoints: [file],
    bundle: true,
    write: false,
    metafile: true,
    minify: mode === 'production',
    outdir: PREFIX,
    publicPath: PREFIX,
    entryNames: '[hash]',
    assetNames: '[hash]',
    format: 'esm',
    jsx: 'automatic',
    loader: Object.fromEntries(COPIED.map((one) => [`.${one}`, 'file'])),
    logLevel: 'silent',
  })
  for (const path of Object.keys(metafile.inputs)) touch(resolve(options.root, path))
  for (const { path, contents } of outputFiles) parts.set(path, contents)
  const urls = outputFiles.map(({ path }) => path)
  return ['.js', '.css'].flatMap((ending) => urls.filter((one) => one.endsWith(ending)))
}

function responseOf(path: string, bytes: Uint8Array): string {
  const headers = {
    'content-type': contentType(mediaTypeOfName(path) ?? '') || 'application/octet-stream',
  }
  const body = `Buffer.from('${Buffer.from(bytes).toString('base64')}', 'base64')`
  return `new Response(${body}, ${JSON.stringify({ headers })})`
}
