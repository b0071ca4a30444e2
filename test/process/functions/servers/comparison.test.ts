// timeout: 400 s
// long
/**
 * The cases of cases/ run on their own runtime and deployed. Exactly those of which `deploy` warns
 * may differ. `REWRITE=1` writes the result into docs/reference/apps.md.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { FROM_NPM, GAPS, type Gap, gapUsesIn } from '../../../../functions/workerd/server-gaps.ts'
import { PROVIDED } from '../../../../functions/workerd/server-program.ts'
import { freePort } from '../../../support/free-port.ts'
import { BUILD } from '../../../support/process/disk-cluster.ts'
import { cleanUp, http, ROOT } from '../../../support/process/harness.ts'
import { type AppNode, startApps } from '../workerd/app-cluster.ts'
import { type Case, casesOf, IMPORTS, projectOfCases } from './cases.ts'
import { answers, control, deployed, folderWith, RUNTIMES } from './control.ts'
import { startPeer } from './peer.ts'

const PAGE = join(ROOT, 'docs/reference/apps.md')
const HEAD = '| API | compared, and the same | missing or different |\n|---|---|---|\n'
const COMMANDS = { Node: RUNTIMES.node, Deno: RUNTIMES.deno, Bun: RUNTIMES.bun }
const NAMES = ['Node', 'Deno', 'Bun'] as const
/** A case with a typo throws the same on both sides. One that means such an error must catch it. */
const SLIP = /"thrown":"(ReferenceError|TypeError|SyntaxError|ABORT_ERR)"/
const ALL = NAMES.flatMap(casesOf)

let app: AppNode
let peerPort: number
test.before(async () => {
  ;[app] = (await startApps([{ ...BUILD }])) as [AppNode]
  peerPort = await startPeer()
})
test.after(cleanUp)

function gapsOf({ code }: Pick<Case, 'code'>): Gap[] {
  return gapUsesIn(`${IMPORTS}\n${code}`).map(({ gap }) => gap)
}

/** Each runtime words its errors in its own way. */
function withoutMessage(answer: string): string {
  return answer.replace(/,"because":.*/, '')
}

for (const runtime of NAMES) {
  test(`${runtime}: deploy warns of each case that differs, and of no other`, async () => {
    const closedPort = await freePort()
    const folder = folderWith(projectOfCases(runtime, peerPort, closedPort))
    const name = runtime.toLowerCase()
    const { url, stderr } = await deployed(app, name, folder)
    await app.raft('functions', 'allow', name, `127.0.0.1:${peerPort},127.0.0.1:${closedPort}`)
    const real = await control(folder, [...COMMANDS[runtime], 'main.js'])
    const wrong: string[] = []
    for (const one of casesOf(runtime)) {
      const [[got = ''], [expected = '']] = await Promise.all([
        answers(url, [[one.path, one.init]], ['content-range']),
        answers(real, [[one.path, one.init]], ['content-range']),
      ])
      const gaps = gapsOf(one)
      const isWarned = gaps.some(({ text }) => stderr.includes(text))
      const isSame = withoutMessage(got) === withoutMessage(expected)
      const isSilent = gaps.some(
        ({ kind, text, pattern }) =>
          kind === 'missing' &&
          !got.includes(pattern || got.includes('is not a function') ? 'thrown' : text),
      )
      if (isSame === isWarned || isSilent || SLIP.test(expected))
        wrong.push(`${one.title}\n  real ${expected.slice(0, 600)}\n  here ${got.slice(0, 600)}`)
    }
    if (runtime === 'Node') wrong.push(...(await absentFunctions(url, real)))
    assert.not(wrong.length, wrong.join('\n'))
  })
}

/** Returns the functions that Node's modules export, and that are neither deployed nor a gap. */
async function absentFunctions(url: string, real: string): Promise<string[]> {
  const { text: body } = await http(real, '/functions')
  const { text } = await http(url, '/absent', { method: 'POST', body })
  return (JSON.parse(text) as [string, string][])
    .map(([owner, name]) => `require('${owner}').${name}`)
    .filter((code) => gapUsesIn(code).length === 0)
}

test('each gap, and each provided member of Deno and Bun, has a case', () => {
  const shown = new Set(ALL.flatMap(gapsOf))
  assert.equal(
    GAPS.filter((gap) => !shown.has(gap) && gap.text !== FROM_NPM),
    [],
  )
  for (const [owner, names] of Object.entries(PROVIDED)) {
    const compared = ALL.flatMap((one) => (one.owner === owner ? one.name : []))
    assert.equal(
      names.filter((name) => !compared.includes(name)),
      [],
    )
  }
})

test('the manual has the table of these results', () => {
  const listed = (names: readonly string[]): string =>
    [...new Set(names)].map((name) => `\`${name}\``).join(', ')
  const rows = [...new Set([...ALL, ...GAPS].map(({ owner }) => owner))].map((owner) => {
    const same = ALL.filter((one) => one.owner === owner && gapsOf(one).length === 0)
    const gaps = GAPS.filter((gap) => gap.owner === owner).map(
      ({ kind, names, text }) => `${kind === 'missing' ? 'No ' : ''}${listed(names)}: ${text}`,
    )
    return `| \`${owner}\` | ${listed(same.map(({ name }) => name))} | ${gaps.join('<br>')} |\n`
  })
  const page = readFileSync(PAGE, 'utf8')
  const expected = page.replace(/^\| API \|.*\n(\|.*\n)*/m, () => HEAD + rows.join(''))
  assert.match(expected, HEAD)
  if (process.env.REWRITE) writeFileSync(PAGE, expected)
  else assert.fixture(page, expected)
})

test.run()
