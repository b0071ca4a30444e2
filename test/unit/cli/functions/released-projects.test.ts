/**
 * A folder that a release has deployed keeps its kind and its published files. The fixture has what
 * the built releases did with each folder. `REWRITE=1` adds what it lacks, and changes no entry.
 */
import { existsSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Manifest } from '../../../../functions/bindings/asset-manifest.ts'
import type { BuildRequest, Plan } from '../../../../functions/build/project/plan.ts'
import type { Project } from '../../../../functions/build/project/project.ts'
import { ROOT } from '../../../support/process/harness.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { builtCompiler, type Compiler, publishedBy } from '../../../support/published-files.ts'
import { haveRelease, importRelease, RELEASES, type Release } from '../../../support/release.ts'
import { PROJECT_FOLDERS, type ProjectFolder } from './project-folders.ts'

interface Deploy {
  readonly kind: 'site' | 'server' | 'Worker'
  readonly files: readonly string[]
}

const FIXTURE = join(ROOT, 'test/fixtures/released-projects.txt')
/** 0.1.0 took only a single module. */
const WITH_PROJECTS = (Object.keys(RELEASES) as Release[]).slice(1)
const REFUSED = 'refused'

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

async function deployByRelease(release: Release, request: BuildRequest): Promise<Deploy> {
  const folder = RELEASES[release].featureLevel < 6 ? 'cli/functions' : 'functions/build'
  const load = <Module>(name: string): Promise<Module> =>
    importRelease(release, `${folder}/project/${name}.js`)
  if (release !== '0.2.0') {
    const compiler = { ...(await load<Compiler>('plan')), ...(await load<Compiler>('project')) }
    return deployBy(compiler, request)
  }
  type Builder = { buildProject(request: BuildRequest): Promise<Project> }
  const { stored, blobs } = await (await load<Builder>('project')).buildProject(request)
  const blob = blobs.find(({ hash }) => hash === stored.bindings.assets?.manifest.hash)
  const manifest: Manifest = blob ? JSON.parse(Buffer.from(blob.bytes()).toString()) : { files: {} }
  return { kind: 'Worker', files: publishedBy({ assetFiles: { manifest } } as Plan, null) }
}

async function recordedFor(name: string, release: Release): Promise<Deploy | null> {
  const start = `${name}\t${release}\t`
  let line = lines.find((one) => one.startsWith(start))
  if (line === undefined && process.env.REWRITE && haveRelease(release)) {
    const fields = await deployByRelease(
      release,
      requestFor(PROJECT_FOLDERS[name] as ProjectFolder),
    ).then(
      ({ kind, files }) => [kind, ...files],
      // Any other error is one of this test, and must not be recorded.
      (error) => (/^(Usage|Command)Error$/.test(error.name) ? [REFUSED] : Promise.reject(error)),
    )
    line = start + fields.join('\t')
    lines.push(line)
    writeFileSync(FIXTURE, `${lines.sort().join('\n')}\n`)
  }
  assert.ok(line, `${release} is not recorded: run this test with REWRITE=1`)
  const [kind, ...files] = line.slice(start.length).split('\t')
  return kind === REFUSED ? null : { kind: kind as Deploy['kind'], files }
}

test('every recorded folder is still tested', () => {
  const gone = lines.filter((line) => !Object.hasOwn(PROJECT_FOLDERS, `${line.split('\t')[0]}`))
  assert.equal(gone, [])
})

for (const [name, folder] of Object.entries(PROJECT_FOLDERS)) {
  test(name, async () => {
    const released: Deploy[] = []
    for (const release of WITH_PROJECTS) {
      const deploy = await recordedFor(name, release)
      if (deploy !== null) released.push(deploy)
    }
    const kinds = [...new Set(released.map(({ kind }) => kind))]
    assert.ok(kinds.length > 0, 'no release has deployed it')
    const compiler = await builtCompiler()
    const request = requestFor(folder)
    const first = await deployBy(compiler, request)
    assert.ok(kinds.includes(first.kind), `the first deploy gives a ${first.kind}`)
    for (const kind of kinds) {
      const deployedKind = async () => (kind === 'Worker' ? null : kind)
      const again = await deployBy(compiler, { ...request, deployedKind })
      const published = released.flatMap((one) => (one.kind === kind ? one.files : []))
      const leaked = kind === 'site' ? (folder.leaked ?? []) : []
      const files = [...new Set(published)].filter((one) => !leaked.includes(one)).sort()
      const known = again.files.filter((one) => published.includes(one))
      assert.equal({ kind: again.kind, files: known }, { kind, files })
      if (first.kind === kind) assert.equal(first, again)
    }
  })
}

test.run()
