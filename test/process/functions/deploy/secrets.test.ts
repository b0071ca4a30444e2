// timeout: 300 s
// long
/** No kind of deploy publishes the output of a command that gives out a secret (rule 68). */

import { execFileSync } from 'node:child_process'
import { cpSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { USER_TOKEN } from '../../../../functions/build/project/secret-files.ts'
import { withoutOwnSecrets } from '../../../../functions/deploy/own-secrets.ts'
import { accessOf } from '../../../../hosting/access.ts'
import { freePort } from '../../../support/free-port.ts'
import { cleanUp, http, raft, temporaryDirectory } from '../../../support/process/harness.ts'
import { asAdmin } from '../../../support/process/s3-cluster.ts'
import { type ProjectFiles, writeFiles } from '../../../support/project-files.ts'
import { builtCompiler, publishedBy } from '../../../support/published-files.ts'
import { type AppNode, startApps } from '../workerd/app-cluster.ts'

const S3 = 'bucket access photos'
const PRINTING = [
  ...['invite', 'token --role admin', 'dashboard', S3, 'user token ada --yes'].flatMap((line) => [
    line,
    `${line} --json`,
  ]),
  ...['token --role read', 'user add bob --roaming', 'export'],
  ...[`${S3} --format aws`, `${S3} --format env`],
]
const KINDS: Record<string, ProjectFiles> = {
  site: {},
  assets: { 'wrangler.json': { name: 'a', assets: { directory: '.' } } },
  server: { 'server.js': 'require("node:http").createServer().listen(3000)' },
}
const HARMLESS = {
  'index.html': '<meta name="verification" content="rXOxyZounnZasA8Z7oaD3c14JdjS9aKSWvsR1EbUSIQ">',
  'app.js': 'connect({ accessToken: "rXOxyZounnZasA8Z7oaD3c14JdjS9aKSWvsR1EbUSIQ" })',
  'keys.json': { keys: [{ kty: 'EC', x: 'rXOxyZounnZasA8Z7oaD3c14JdjS9aKSWvsR1EbUSIQ' }] },
  'a.sha256': 'ab'.repeat(32),
  'manual.txt': 'aws_secret_access_key = YOUR_KEY\nRAFT_P2P_TOKEN=...',
  'manual.txt.gz': gzipSync('raft-p2p token --role admin'),
}

let app: AppNode
const outputs = new Map<string, Buffer>()
const backups = temporaryDirectory()

test.before(async () => {
  app = (await startApps([{ args: ['--s3', '127.0.0.1:0'] }]))[0] as AppNode
  const folder = temporaryDirectory()
  const data = `${app.node.options.data}`
  const keep = (what: string, path: string) => outputs.set(what, readFileSync(path))
  await app.raft('bucket', 'create', 'photos')
  await app.raft('user', 'add', 'ada')
  for (const line of PRINTING) outputs.set(line, Buffer.from(await app.raft(...line.split(' '))))
  const env = { RAFT_P2P_DATA_ROOT: folder }
  for (const line of [['topic'], ['wal', 'dump', data]])
    outputs.set(`${line[0]}`, Buffer.from((await raft(line, { env })).stdout))
  writeFiles(folder, { own: 'a secret of our own' })
  const own = await app.raft(
    ...S3.split(' '),
    '--user',
    'eve',
    '--secret-file',
    join(folder, 'own'),
  )
  outputs.set('an own S3 secret', Buffer.from(own))
  await raft(['context', 'add', 'home', '--topic', 'a phrase of our own'], { env })
  keep('contexts', join(folder, 'raft-p2p/contexts.json'))
  await app.raft('snapshot', 'save', join(folder, 'snapshot'))
  await app.raft('backup', 'init', backups, '--key-file', join(folder, 'key'))
  for (const name of ['snapshot', 'key']) keep(name, join(folder, name))
  const log = join('wal', `${readdirSync(join(data, 'wal')).sort()[0]}`)
  for (const name of ['identity.json', 'endpoint.json']) keep(name, join(data, name))
  outputs.set('log', readFileSync(join(data, log)).subarray(0, 100_000))
})
test.after(cleanUp)

async function publishedOf(path: string): Promise<string[]> {
  const request = { path, name: 'a', environment: null, mode: 'production', touch() {} } as const
  const { planOf, codeFor } = await builtCompiler()
  const plan = await planOf(request)
  const code = await codeFor(plan, 'workerd')
  const searched = await asAdmin(app.node, async (client) =>
    withoutOwnSecrets(await accessOf(client), plan, code),
  )
  return publishedBy(searched.plan, searched.code)
}

test('each output is left out, under any name, in UTF-16 and in an archive', async () => {
  const files: Record<string, Buffer> = {}
  for (const [stem, bytes] of [...outputs.values()].entries()) {
    const text = `\ufeff${bytes.toString('latin1').replaceAll(/\r?\n/g, '\r\n')}`
    const folder = writeFiles(temporaryDirectory(), { a: 'harmless', b: bytes })
    Object.assign(files, {
      [`${stem}-1`]: bytes,
      [`${stem}-2.html`]: bytes,
      [`${stem}-3.txt`]: Buffer.from(text, 'utf16le'),
      [`${stem}-4.gz`]: gzipSync(bytes),
      [`${stem}-5.tgz`]: execFileSync('tar', ['-czf', '-', '-C', folder, 'a', 'b']),
    })
  }
  for (const [kind, own] of Object.entries(KINDS)) {
    const folder = writeFiles(temporaryDirectory(), { ...files, ...HARMLESS, ...own })
    cpSync(backups, join(folder, 'old'), { recursive: true })
    // A pattern that is meant for other files asks for no secret.
    writeFiles(folder, { '.assetsignore': '!*.txt\n!*.html' })
    const published = (await publishedOf(folder)).filter((name) => !(name in own))
    assert.equal(published.sort(), Object.keys(HARMLESS).sort(), kind)
  }
})

test("the cluster's S3 keys and invitation are told from a sample", async () => {
  const { clusterId } = JSON.parse(`${outputs.get('invite --json')}`)
  const files = {
    'a.html': `<pre>${outputs.get(S3)}</pre>`,
    'b.md': `# Our setup\n${outputs.get('an own S3 secret')}`,
    'c.txt': `a phrase of our own.${clusterId}\n`,
  }
  for (const [kind, own] of Object.entries(KINDS)) {
    const folder = writeFiles(temporaryDirectory(), { ...files, ...HARMLESS, ...own })
    const published = async () => (await publishedOf(folder)).filter((name) => name in files)
    assert.equal(await published(), [], kind)
    writeFiles(folder, { '.assetsignore': '!a.html' })
    assert.equal(await published(), ['a.html'], kind)
  }
})

test('a derived S3 secret stays out of the assets in any text, unless it is requested', async () => {
  const [secret] = /[\da-f]{40}/.exec(`${outputs.get(S3)}`) ?? []
  const files = { 'passwd-s3fs': `s3_photos:${secret}`, 'page.html': `<p>${secret}</p>` }
  const folder = writeFiles(temporaryDirectory(), { ...files, 'index.html': 'ab'.repeat(20) })
  assert.equal(await publishedOf(folder), ['index.html'])
  writeFiles(folder, { '.assetsignore': '!page.html' })
  const { stderr } = await app.attempt(['deploy', 'keys', folder, '--dry-run'])
  assert.match(stderr, 'page.html is deployed with S3 keys of this cluster')
})

test('a deployed site serves neither a snapshot nor a token, and says so', async () => {
  const files = { a: outputs.get('snapshot'), b: outputs.get('token --role admin') } as ProjectFiles
  const folder = writeFiles(temporaryDirectory(), { ...files, 'index.html': 'home' })
  const port = await freePort()
  const { code, stderr } = await app.attempt(['deploy', 'shop', folder, '--port', `${port}`])
  assert.is(code, 0, stderr)
  assert.match(stderr, /a \(a cluster's snapshot\).*b \(text that looks like a token\)/s)
  assert.not.match(stderr, 'is published')
  for (const path of ['/a', '/b'])
    assert.is((await http(`http://127.0.0.1:${port}`, path)).text, 'home')
})

test("the cluster's own tokens are found within other text", async () => {
  const [admin, read] = ['admin', 'read'].map((role) =>
    `${outputs.get(`token --role ${role}`)}`.trim(),
  )
  const deploy = async (files: ProjectFiles) => {
    const folder = writeFiles(temporaryDirectory(), { 'index.html': '', ...files })
    const { code, stderr } = await app.attempt(['deploy', 'shop', folder, '--dry-run'])
    return `${code === 0 ? 'accepted' : 'refused'} ${stderr}`
  }
  const [user] = USER_TOKEN.exec(`${outputs.get('user token ada --yes')}`) ?? []
  const asked = { '.assetsignore': '!a*.js' }
  const left = /^accepted.*left out, unless .* !NAME: \S*a\.(js|md) \(/s
  for (const token of [admin, read, user]) {
    assert.match(await deploy({ 'a.js': `use("${token}")` }), left)
    assert.match(await deploy({ 'a.md': `Try ${token}.` }), left)
  }
  assert.match(await deploy({ 'a.js': `use("${read}")`, '.assetsignore': '*\n!*.js' }), left)
  assert.match(await deploy({ 'a.js': `use("${admin}")`, ...asked }), /^refused.*the admin token/)
  const published = await deploy({ 'a.js': `use("${read}")`, ...asked })
  assert.match(published, /^accepted.*a\.js is deployed with the read token/)
  await app.raft('token', 'rotate')
  assert.match(await deploy({ 'a.js': `use("${admin}")` }), left)
})

test.run()
