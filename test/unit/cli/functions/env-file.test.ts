// biome-ignore-all lint/suspicious/noTemplateCurlyInString: the files under test have such references
/** `.env` files, in `functions env` and in `dev`. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { localVariables } from '../../../../functions/build/project/local-variables.ts'
import { addVersion, presentOf } from '../../../../functions/store/versions.ts'
import { type Access, accessOf } from '../../../../hosting/access.ts'
import { BackupLab } from '../../../support/backup-lab.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { temporaryDirectory } from '../../../support/storage/storage.ts'

const TEXT = `# shop
HOST=db.test # primary
export URL="postgres://\${HOST}:\${PORT:-5432}/a#b"
PEM="one
two\\nthree"
PRICE="\\$5 für $HOST"
PASSWORD='k9$HOST!\\$x'
EMPTY=
YAML: a=b
`
const VALUES = {
  HOST: 'db.test',
  URL: 'postgres://db.test:5432/a#b',
  PEM: 'one\ntwo\nthree',
  PRICE: '$5 für db.test',
  PASSWORD: 'k9$HOST!\\$x',
  EMPTY: '',
  YAML: 'a=b',
}

let lab: BackupLab
let access: Access

test.before(async () => {
  lab = await BackupLab.start()
  access = await accessOf(await lab.node.client())
})
test.after(() => lab.node.stop())

function saved(content: string | Uint8Array, name = '.env'): string {
  const path = join(temporaryDirectory(), name)
  writeFileSync(path, content)
  return path
}

function inDev(files: Record<string, string>, environment: string | null = null) {
  return localVariables([writeFiles(temporaryDirectory(), files)], environment, () => {})
}

test('a file makes one version, in each encoding, and other values stay', async () => {
  await addVersion(access, 'shop', ({ codeOf: _, ...one }) => ({ ...one, settings: { A: '1' } }))
  const windows = `\ufeff${TEXT.replaceAll('\n', '\r\n')}`
  for (const [at, content] of [TEXT, windows, Buffer.from(windows, 'utf16le')].entries()) {
    assert.is(
      await lab.raft(`functions env shop ${saved(content)}`),
      `shop has the secrets HOST, URL, PEM, PRICE, PASSWORD, EMPTY, YAML, now version ${at + 2}\n`,
    )
    const { settings, secrets } = await presentOf(access, 'shop')
    assert.equal([settings, secrets], [{ A: '1' }, VALUES])
  }
  assert.match(await lab.raft(`functions env shop ${saved('HOST=b')} --plain`), 'was a secret')
  assert.equal((await presentOf(access, 'shop')).settings, { A: '1', HOST: 'b' })
  assert.equal(inDev({ '.env': TEXT }), { variables: VALUES, warnings: [] })
})

test('a bad line is named without its text, and nothing is set', async () => {
  for (const line of [
    'sesame',
    'B="sesame',
    'B="a" sesame',
    'B=sesame#1',
    '1B=sesame',
    'kv=sesame',
    '=sesame',
  ]) {
    const output = await lab.raft(`functions env bad ${saved(`A="1\n"\n${line}\nC=3`)}`, 2)
    assert.match(output, /^\S+\.env:3: .*\nNothing was set$/)
    assert.not.match(output, 'sesame')
  }
  assert.match(await lab.raft(`functions env bad ${saved('# A=1')}`, 2), 'has none')
  await lab.raft(`functions env bad ${saved(`A=${'a'.repeat(20_000)}\nB=$A`)}`, 2)
  assert.equal((await presentOf(access, 'bad')).secrets, {})
})

test('a line that may be meant otherwise gets a warning', async () => {
  const text = 'A=1\nA=2\nB=pass #word\nC=pa$sesame\n'
  const output = await lab.raft(`functions env odd ${saved(text)}`)
  assert.match(output, /env:2: A replaces.*env:4: C refers.*once it is deployed/s)
  assert.not.match(output, 'sesame')
  assert.equal((await presentOf(access, 'odd')).secrets, { A: '2', B: 'pass', C: 'pa$sesame' })
  const { variables, warnings } = inDev({ '.env': `${text}stray` })
  assert.equal([variables, warnings.length], [{ A: '2', B: 'pass', C: 'pa' }, 3])
})

test('dev merges the files of wrangler, and then expands them', () => {
  const files = {
    '.env': 'A=base\nURL=${A}/${NONE:-${A}}${A:+!}\nB=base\nC=base',
    '.env.local': 'A=local\nB=local',
    '.env.stage': 'B=stage\nC=stage',
    '.env.stage.local': 'C=mine',
  }
  const base = { A: 'local', URL: 'local/local!' }
  assert.equal(inDev(files).variables, { ...base, B: 'local', C: 'base' })
  assert.equal(inDev(files, 'stage').variables, { ...base, B: 'stage', C: 'mine' })
  const own = { ...files, '.dev.vars': 'D=1\nE=${D}', '.dev.vars.stage': 'F=1' }
  assert.equal(inDev(own).variables, { D: '1', E: '${D}' })
  assert.equal(inDev(own, 'stage').variables, { F: '1' })
})

test.run()
