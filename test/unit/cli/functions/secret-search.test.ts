/** What the search for secrets takes for one, and how much work it does. */
import { generateKeyPairSync } from 'node:crypto'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { planOf } from '../../../../functions/build/project/plan.ts'
import { projectFiles } from '../../../../functions/build/servers/files.ts'
import { Sources } from '../../../../functions/build/servers/sources.ts'
import { newKeyPair } from '../../../../options/key-pair.ts'
import { type ProjectFiles, writeFiles } from '../../../support/project-files.ts'
import { publishedBy } from '../../../support/published-files.ts'

const root = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'rp2p-')))
test.after(() => fs.rmSync(root, { recursive: true, force: true }))

const MIB = 2 ** 20
const HASH = '9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08'
const LETTERS = 'TheQuickBrownFoxJumpsOverTheLazyDogAndCatsA'
const KINDS = {
  site: { 'index.html': '' },
  assets: { 'wrangler.json': { name: 'a', assets: { directory: '.' } } },
  server: { 'server.js': 'require("node:http").createServer().listen(3000)' },
}

const folderOf = (files: ProjectFiles): string => writeFiles(fs.mkdtempSync(join(root, 'a')), files)

async function outcomeIn(path: string): Promise<{ names: string[]; said: string }> {
  const plan = await planOf({ path, name: 'a', environment: null, mode: 'production', touch() {} })
  const { server } = plan
  const warnings = new Set(plan.warnings)
  const search = { root: path, sources: new Sources(), roomBytes: 1e6, touch() {} }
  const read = server ? projectFiles({ ...search, server }, warnings) : []
  const names = [...publishedBy(plan, null), ...read.map((one) => one.slice(path.length + 1))]
  return { names, said: [...warnings].join('\n') }
}

test('what looks like a secret is not published until a line names it, but a server gets it', async () => {
  const pem = (body: string): string =>
    `-----BEGIN PRIVATE KEY-----\n${body}\n-----END PRIVATE KEY-----`
  const aws = `region = us-east-1\naws_access_key_id = AKIAIOSFODNN7EXAMPLE\naws_secret_access_key = x`
  const lookalikes = {
    'version.txt': `${HASH}\n`,
    BUILD_ID: HASH,
    'words.txt': `one\n${LETTERS}\nthree\n`,
    'bundle.txt': `main.${HASH.slice(32)}\n`,
    'files.json': [['app.js', HASH]],
    's3.html': `<pre>secret_access_key = ${HASH.slice(24)}</pre>`,
    's3.md': `secretKey: ${HASH.slice(24)}`,
    'aws.txt': aws,
    'tls.html': `<pre>${pem(`${'MIIE'.repeat(16)}\n...`)}</pre>`,
    'tls.txt': pem('YOUR KEY'),
    'nacl.html': `<pre>{"secretKey": "${HASH}${HASH}"}</pre>`,
    'aws.txt.gz': gzipSync(aws),
  }
  const plain = {
    'pins.txt': 'RPI1 has 26 pins',
    'state.json': { current: 1, contexts: ['work'] },
    'studio.env': Buffer.from('86168796f6d69636', 'hex'),
  }
  for (const [kind, own] of Object.entries(KINDS)) {
    const folder = folderOf({ ...lookalikes, ...plain, ...own, '.assetsignore': '!*.env' })
    const { names, said } = await outcomeIn(folder)
    for (const name of Object.keys({ ...lookalikes, ...plain })) {
      assert.is(names.includes(name), name in plain || kind === 'server', `${kind}: ${name}`)
      assert.is(
        new RegExp(`${name} (has |\\()text that looks like`).test(said),
        name in lookalikes,
        name,
      )
    }
    writeFiles(folder, { '.assetsignore': `!${Object.keys(lookalikes).join('\n!')}` })
    const asked = await outcomeIn(folder)
    assert.not.match(asked.said, 'looks like')
    assert.equal(
      Object.keys(lookalikes).filter((name) => !asked.names.includes(name)),
      [],
    )
  }
})

test('the same text stays out if it is a whole key, or its name calls it a secret', async () => {
  const { privateKey } = generateKeyPairSync('ed25519')
  const pem = privateKey.export({ type: 'pkcs8', format: 'pem' })
  const secrets = {
    'backup.txt': HASH,
    'build-key.txt': HASH,
    adminToken: LETTERS,
    'invite.txt': `our phrase.${HASH.slice(32)}`,
    'cache.json': [['our phrase', HASH]],
    'config.json': { secretKey: HASH.slice(24) },
    'aws.txt': `region = us-east-1\naws_access_key_id = AKIA${'A'.repeat(16)}`,
    'tls.txt': `-----BEGIN PRIVATE KEY-----\nMIIE...\n-----END PRIVATE KEY-----\n${pem}...`,
    'node.html': `<pre>{"secretKey": "${Buffer.from(newKeyPair().secretKey).toString('hex')}"}</pre>`,
    'prod.env': 'KEY=1',
    'rclone.txt': 'region = us-east-1\naccess_key_id = alice\nsecret_access_key = Zx81kfjw0sLLq7',
    'notes.txt': `${`${pem}`.replace(/-----END.*/, '')}to do...`,
  }
  for (const [kind, own] of Object.entries(KINDS)) {
    const { names } = await outcomeIn(folderOf({ ...secrets, ...own }))
    assert.equal(
      names,
      Object.keys(own).filter((name) => name !== 'wrangler.json'),
      kind,
    )
  }
  const hidden = folderOf({ ...KINDS.site, '.version': HASH, 'a.pem': LETTERS, 'a.txt': HASH })
  assert.equal((await outcomeIn(hidden)).names, ['index.html'])
})

/** The files are sparse, so they take no room. */
function folderWithSizes(own: ProjectFiles, sizes: readonly number[]): string {
  const folder = folderOf(own)
  for (const [at, size] of sizes.entries()) {
    writeFiles(folder, { [`${at}.bin`]: '' })
    fs.truncateSync(join(folder, `${at}.bin`), size)
  }
  return folder
}

test('assets that are far too large are refused before one of them is read', async () => {
  const { readFileSync } = fs
  fs.readFileSync = ((path: string, options: undefined) => {
    assert.not.match(`${path}`, /\.bin$/)
    return readFileSync(path, options)
  }) as typeof readFileSync
  syncBuiltinESMExports()
  try {
    for (const own of [KINDS.site, KINDS.assets]) {
      const refusalOf = (sizes: readonly number[]): Promise<string> =>
        outcomeIn(folderWithSizes(own, sizes)).then(() => 'accepted', String)
      assert.match(await refusalOf(Array(400).fill(24e6)), 'is too large')
      assert.match(await refusalOf([24e6, 9.6e9]), '1.bin has 9600000000 bytes')
    }
  } finally {
    fs.readFileSync = readFileSync
    syncBuiltinESMExports()
  }
})

test('a file that is left out does not count towards a limit', async () => {
  const folder = folderWithSizes({ ...KINDS.site, '.assetsignore': '0.bin' }, [9.6e9, 26 * MIB])
  assert.match(await outcomeIn(folder).then(String, String), '1.bin has 27262976 bytes')
  fs.appendFileSync(join(folder, '1.bin'), 'RP2SNP\r\n')
  assert.equal((await outcomeIn(folder)).names, ['index.html'])
})

// With a quadratic pattern each of these takes many minutes, which the runner does not allow.
test('the search is linear on text that repeats the start of a secret', async () => {
  const starts = [
    '{"secretKey":"a"},',
    'region = us-east-1 access_key_id = ',
    'endpoint=',
    '-----BEGIN PRIVATE KEY-----\\nA',
    '-app.',
    '<script ',
    ' ',
  ]
  const files = starts.map(
    (start) => `region=us-east-1 access_key_id=${start.repeat((4 * MIB) / start.length)}`,
  )
  const named = Object.fromEntries(files.map((text, at) => [`${at}.txt`, text]))
  const line = (start: string, rest: string): string => start + rest.repeat(MIB / 2)
  const folder = folderOf({
    ...named,
    '.assetsignore': `!${Object.keys(named).join('\n!')}`,
    'index.html': '<script '.repeat(MIB / 2),
    _redirects: `${line('/a', ' ')}/b`,
    _headers: `${line('a', '.')} :`,
  })
  assert.is((await outcomeIn(folder)).names.length, starts.length + 1)
})

test.run()
