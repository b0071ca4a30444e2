/** The hosted workflow and the manual name every stage of .ci/run, and CI accepts the reasons for skips. */
import { spawnSync } from 'node:child_process'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SKIPS_ALLOWED_IN_CI } from '../runner/verdict.ts'
import { projectFiles, read } from './source.ts'

const ci = suite('CI')
const run = (...args: string[]) => spawnSync('bash', ['.ci/run', ...args], { encoding: 'utf8' })

ci('the workflow runs every stage, and the manual describes it', () => {
  const stages = run('--list').stdout.trim().split('\n')
  assert.equal(stages.slice(0, 4), ['check', 'short', 'sim', 'long'])
  const workflow = read('.github/workflows/ci.yml')
  const inMatrix = /stage: \[(.*)\]/.exec(workflow)?.[1]?.split(', ') ?? []
  const alone = workflow.match(/(?<=run: \.ci\/run )[\w-]+/g) ?? []
  assert.equal([...inMatrix, ...alone].sort(), [...stages].sort())
  for (const stage of stages) assert.match(read('docs/internals/testing.md'), `\`${stage}\``)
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
