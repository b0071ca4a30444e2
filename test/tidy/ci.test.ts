/** The stages of .ci/run, its list of files, the hosted workflow and the manual agree. */
import { spawnSync } from 'node:child_process'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { parsePlan } from '../runner/plan.ts'
import { SKIPS_ALLOWED_IN_CI } from '../runner/verdict.ts'
import { projectFiles, read } from './source.ts'

const ci = suite('CI')
const run = (...args: string[]) => spawnSync('bash', ['.ci/run', ...args], { encoding: 'utf8' })

ci('the manual describes every stage, and the workflow runs all of them nightly', () => {
  const stages = run('--list').stdout.trim().split('\n')
  assert.equal(stages.slice(0, 4), ['check', 'short', 'files', 'soaks'])
  assert.match(read('.ci/run'), /^GATE=\(check short gate\)$/m)
  for (const stage of stages) assert.match(read('docs/internals/testing.md'), `\`${stage}\``)
  assert.match(read('.github/workflows/ci.yml'), /^ {2}schedule:.* run: \.ci\/run --all$/ms)
})

ci('the gate lists only files that exist, and runs at least one of each subject', () => {
  const tests = projectFiles().filter((path) => path.endsWith('.test.ts'))
  const listed: string[] = read('.ci/gate.txt').match(/^[^#\n].*/gm) ?? []
  assert.equal(
    listed.filter((path) => !tests.includes(path)),
    [],
  )
  const subjectsOf = (paths: string[]) => [...new Set(paths.map((path) => path.split('/')[2]))]
  const all = tests.filter((path) => path.startsWith('test/process/'))
  const inGate = all.filter((path) => listed.includes(path) || !parsePlan(read(path)).long)
  assert.equal(subjectsOf(inGate), subjectsOf(all))
  // A file beside the subjects' folders would belong to no stage.
  assert.equal(
    all.filter((path) => path.split('/').length < 4),
    [],
  )
})

ci('an unknown stage is refused before anything runs', () => {
  const { status, stdout, stderr } = run('check', 'lnog')
  assert.equal([status, stdout], [2, ''])
  assert.match(stderr, /a stage must be one of: check .* found "lnog"/)
})

ci('each literal reason for a skip is allowed in CI, also if this machine does not skip', () => {
  const reasons = projectFiles()
    .filter((path) => /^test\/(?!runner\/).*\.ts$/.test(path))
    .flatMap((path) => [...read(path).matchAll(/console\.log\((['"])SKIP (.+?)\1\)/g)])
    .map((match) => match[2] ?? '')
  assert.ok(reasons.includes('this is no git checkout'))
  assert.equal(
    reasons.filter((reason) => !SKIPS_ALLOWED_IN_CI.some((allowed) => allowed.test(reason))),
    [],
  )
})

ci.run()
