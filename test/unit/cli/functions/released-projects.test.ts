/**
 * A folder that the last release has deployed keeps its kind and its published files. The fixture
 * has what that release did with each folder. `REWRITE=1` adds what it lacks, and changes no entry.
 */
import { existsSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { BuildRequest } from '../../../../functions/build/project/plan.ts'
import { ROOT } from '../../../support/process/harness.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { builtCompiler, type Compiler, publishedBy } from '../../../support/published-files.ts'
import { haveRelease, importRelease, LAST_RELEASE } from '../../../support/release.ts'
import { PROJECT_FOLDERS, type ProjectFolder } from './project-folders.ts'

interface Deploy {
  readonly kind: 'site' | 'server' | 'Worker'
  readonly files: readonly string[]
}

const FIXTURE = join(ROOT, 'test/fixtures/released-projects.txt')

/**
 * These files are hidden or look like secrets, so they are no longer published. The changelog says
 * so.
 */
const SUSPECTED = [
  '.htaccess',
  'cache/.htaccess',
  'up/.htaccess',
  'bundle.txt',
  'files.json',
  's3.html',
  's3.md',
  'tls.html',
  'verify.txt',
  'version.txt',
  'words.txt',
]

const root = realpathSync(mkdtempSync(join(tmpdir(), 'rp2p-')))
test.after(() => rmSync(root, { recursive: true, force: true }))

/** Each line has a folder, a release, a kind and the files, with a tab between them. */
const lines = existsSync(FIXTURE) ? readFileSync(FIXTURE, 'utf8').trimEnd().split('\n') : []

function requestFor({ files, inner = '' }: ProjectFolder): BuildRequest {
  const path = join(writeFiles(mkdtempSync(join(root, 'a')), files), inner)
  return { path, name: 'a', environment: null, mode: 'production', touch() {} }
}

async function deployBy({ planOf, codeFor }: Compiler, request: BuildRequest): Promise<Deploy> {
  const plan = await planOf(request)
  const files = publishedBy(plan, await codeFor(plan, 'workerd'))
  return { kind: plan.server ? 'server' : plan.site ? 'site' : 'Worker', files }
}

async function recordedFor(name: string, folder: ProjectFolder): Promise<Deploy> {
  const start = `${name}\t${LAST_RELEASE}\t`
  let line = lines.find((one) => one.startsWith(start))
  if (line === undefined && process.env.REWRITE && haveRelease(LAST_RELEASE)) {
    const load = (module: string) =>
      importRelease<Compiler>(LAST_RELEASE, `functions/build/project/${module}.js`)
    const compiler = { ...(await load('plan')), ...(await load('project')) }
    const { kind, files } = await deployBy(compiler, requestFor(folder))
    line = start + [kind, ...files].join('\t')
    lines.push(line)
    writeFileSync(FIXTURE, `${lines.sort().join('\n')}\n`)
  }
  assert.ok(line, `${LAST_RELEASE} is not recorded: run this test with REWRITE=1`)
  const [kind, ...files] = line.slice(start.length).split('\t')
  return { kind: kind as Deploy['kind'], files }
}

test('every recorded folder is still tested', () => {
  const gone = lines.filter((line) => !Object.hasOwn(PROJECT_FOLDERS, `${line.split('\t')[0]}`))
  assert.equal(gone, [])
})

for (const [name, folder] of Object.entries(PROJECT_FOLDERS)) {
  test(name, async () => {
    const released = await recordedFor(name, folder)
    const compiler = await builtCompiler()
    const request = requestFor(folder)
    const first = await deployBy(compiler, request)
    const files = first.files.filter((one) => released.files.includes(one))
    const isSuspected = (one: string) => released.kind !== 'server' && SUSPECTED.includes(one)
    assert.equal(
      { kind: first.kind, files },
      { ...released, files: released.files.filter((one) => !isSuspected(one)) },
    )
    const deployedKind = async () => (released.kind === 'Worker' ? null : released.kind)
    assert.equal(await deployBy(compiler, { ...request, deployedKind }), first)
  })
}

test.run()
