// timeout: 400 s
// long
// registry
/**
 * The ways in which npm 10 and 11 install from a clone or its git URL. Each gives a command that
 * runs, or fails and names what to run instead. The clone has the real lifecycle scripts around a
 * stub of the build; managers.test.ts builds the real package from a git URL.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, ROOT, Running, temporaryDirectory } from '../../support/process/harness.ts'
import {
  NPM_QUIETLY,
  npm,
  REGISTRY_TRUST,
  registryAnswers,
  succeed,
} from '../../support/process/installed.ts'
import { writeFiles } from '../../support/project-files.ts'

const NPM_VERSIONS = ['10.9.11', '11.19.1']
const { name, version, bin, files, scripts } = JSON.parse(
  readFileSync(join(ROOT, 'package.json'), 'utf8'),
)
const build = `mkdir -p dist/node && install -m 755 stub.cjs ${bin[name]}`
const CLONE = {
  'package.json': { name, version, bin, files, scripts: { ...scripts, build } },
  'package-lock.json': { name, version, lockfileVersion: 3, packages: { '': { name, version } } },
  'scripts/lifecycle.mjs': readFileSync(join(ROOT, 'scripts/lifecycle.mjs')),
  'stub.cjs': "#!/usr/bin/env node\nconsole.log('it runs')\n",
  '.gitignore': 'dist/\n*.tgz\n',
}
const COMMIT = 'git init -q && git add . && git -c user.name=a -c user.email=a@b commit -qm a'

const checkout = suite('installs from a checkout')
checkout.after(cleanUp)
const test = (await registryAnswers(temporaryDirectory())) ? checkout : checkout.skip

const installed = new Map<string, string>()

/** Returns a folder with this version of npm, which is installed at its first use. */
async function toolsOf(npmVersion: string): Promise<string> {
  const known = installed.get(npmVersion)
  if (known) return known
  const tools = temporaryDirectory()
  writeFileSync(join(tools, 'package.json'), '{}')
  await npm(tools, 'install', `npm@${npmVersion}`, ...NPM_QUIETLY)
  installed.set(npmVersion, tools)
  return tools
}

/** A user with this version of npm, a clone, and a global prefix of their own. */
async function userOf(npmVersion: string) {
  const home = temporaryDirectory()
  const prefix = temporaryDirectory()
  const tools = await toolsOf(npmVersion)
  const clone = writeFiles(join(home, 'clone'), CLONE)
  await succeed(clone, ['sh', '-c', COMMIT])
  const env = {
    ...REGISTRY_TRUST,
    PATH: [join(tools, 'node_modules/.bin'), process.env.PATH].join(delimiter),
    npm_config_prefix: prefix,
    npm_config_cache: temporaryDirectory(),
    npm_config_audit: 'false',
    npm_config_update_notifier: 'false',
    npm_config_loglevel: 'warn',
  }
  /** Runs a line of the shell, and returns all that it printed. */
  const run = async (line: string, { fails = false } = {}): Promise<string> => {
    const running = new Running({ command: ['sh', '-c', line], cwd: home, env })
    const { code } = await running.ended()
    assert.is(code !== 0, fails, `${line}\n${running.tail()}`)
    return running.stdout + running.stderr
  }
  const assertCommand = async (): Promise<void> =>
    assert.match(await run(`${prefix}/bin/raft-p2p`), 'it runs')
  const assertNothingInstalled = (): void =>
    assert.not.match(readdirSync(prefix, { recursive: true }).join(), 'raft-p2p')
  return { clone, run, assertCommand, assertNothingInstalled }
}

for (const npmVersion of NPM_VERSIONS) {
  test(`npm ${npmVersion}: a global install of a git URL names the command that works`, async () => {
    const { clone, run, assertCommand, assertNothingInstalled } = await userOf(npmVersion)
    const refusal = await run(`npm install -g git+file://${clone}`, { fails: true })
    assertNothingInstalled()
    const remedy = /npm pack .*\.tgz/.exec(refusal)?.[0]
    assert.ok(remedy, refusal)
    assert.not.match(await run(remedy), 'install scripts')
    await assertCommand()
  })

  test(`npm ${npmVersion}: a git URL runs with npx, and in a project`, async () => {
    const { clone, run } = await userOf(npmVersion)
    assert.match(await run(`npx --yes git+file://${clone}`), 'it runs')
    const added = `echo {} >package.json && npm install git+file://${clone} && npx raft-p2p`
    assert.match(await run(added), 'it runs')
  })

  test(`npm ${npmVersion}: a clone is installed only after npm ci`, async () => {
    const { run, assertCommand } = await userOf(npmVersion)
    const links = ['npm install -g ./clone', '(cd clone && npm link)']
    for (const line of links) {
      assert.match(await run(line, { fails: true }), 'Run "npm ci" in that folder')
    }
    assert.match(await run('cd clone && npm ci && npx raft-p2p'), 'it runs')
    for (const line of links) {
      await run(line)
      await assertCommand()
      await run('npm uninstall -g raft-p2p')
    }

    const packed = await run('cd clone && npm pack && npm install -g ./raft-p2p-*.tgz')
    assert.not.match(packed, 'install scripts')
    await assertCommand()
    assert.is(await run('git -C clone status --porcelain'), '', 'packing restores package.json')
  })
}

checkout.run()
