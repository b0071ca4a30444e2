// timeout: 600 s
// long
// registry
/**
 * The ways in which npm 11 and 12 install from a clone or its git URL. Each gives a command that
 * runs, or fails and names what to run instead. The clone has the real lifecycle scripts around a
 * stub of the build; managers.test.ts and git-install.test.ts build the real package.
 */
import { appendFileSync, lstatSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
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

const NPM_VERSIONS = ['11.21.3', '12.2.3']
const jsonIn = (file: string) => JSON.parse(readFileSync(join(ROOT, file), 'utf8'))
const { name, version, bin, files, scripts, bundleDependencies = [] } = jsonIn('package.json')
const { packages } = jsonIn('package-lock.json')
/** The stub loads these, so it runs only if npm's install has kept its dependencies. */
const needed: string[] = [...bundleDependencies, 'ignore', 'saxes', 'xmlchars']
const lockedOf = (one: string) => packages[`node_modules/${one}`]
const dependencies = Object.fromEntries(needed.map((one) => [one, lockedOf(one).version]))
const build = `mkdir -p dist/node && install -m 755 stub.cjs ${bin[name]}`
const CLONE = {
  'package.json': {
    name,
    version,
    bin,
    files,
    scripts: { ...scripts, build },
    dependencies,
    bundleDependencies,
  },
  'package-lock.json': {
    name,
    version,
    lockfileVersion: 3,
    packages: {
      '': { name, version, dependencies, bundleDependencies },
      ...Object.fromEntries(needed.map((one) => [`node_modules/${one}`, lockedOf(one)])),
    },
  },
  'scripts/lifecycle.mjs': readFileSync(join(ROOT, 'scripts/lifecycle.mjs')),
  'stub.cjs': `#!/usr/bin/env node
for (const one of ${JSON.stringify(needed)}) require(one)
console.log('it runs')
`,
  '.gitignore': 'dist/\nnode_modules/\n*.tgz\n',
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
  const url = `${npmVersion.startsWith('11.') ? '' : '--allow-git=root '}git+file://${clone}`
  return { clone, url, prefix, run, assertCommand }
}

for (const npmVersion of NPM_VERSIONS) {
  const isNpm11 = npmVersion.startsWith('11.')

  test(`npm ${npmVersion}: a git URL is installed globally, also over an earlier install`, async () => {
    const { clone, url, prefix, run, assertCommand } = await userOf(npmVersion)
    const globals = join(prefix, 'lib/node_modules')
    writeFiles(join(globals, 'other'), { 'package.json': { name: 'other', version: '1.0.0' } })
    await run(`npm install -g ${url}`)
    await assertCommand()

    const upgrade = async (round: string): Promise<void> => {
      appendFileSync(join(clone, 'stub.cjs'), `console.log('${round}')\n`)
      await run(`cd clone && ${COMMIT} && cd .. && npm install -g ${url}`)
      assert.match(await run(`${prefix}/bin/raft-p2p`), round)
      assert.equal(readdirSync(globals), ['other', name])
      assert.ok(lstatSync(join(globals, name)).isDirectory())
    }
    await upgrade('over a git URL')
    await run('cd clone && npm ci && npm pack && npm install -g ./raft-p2p-*.tgz')
    await upgrade('over a packed file')

    await run('cd clone && npm link')
    if (isNpm11) {
      // npm 11 fails before it runs any script of the package, and keeps the link.
      assert.match(await run(`npm install -g ${url}`, { fails: true }), 'ENOTDIR')
      await assertCommand()
      await run('npm uninstall -g raft-p2p')
    }
    await upgrade('over a link')
    assert.is(await run('git -C clone status --porcelain'), '', 'the linked clone stays whole')
  })

  test(`npm ${npmVersion}: a git URL runs with npx, and in a project`, async () => {
    const { url, prefix, run } = await userOf(npmVersion)
    assert.match(await run(`npx --yes ${url}`), 'it runs')
    const added = `echo {} >package.json && npm install ${url} && npx raft-p2p`
    assert.match(await run(added), 'it runs')
    assert.not.match(readdirSync(prefix, { recursive: true }).join(), name)
  })

  test(`npm ${npmVersion}: a clone is installed only after npm ci`, async () => {
    const { run, assertCommand } = await userOf(npmVersion)
    const links = ['npm install -g ./clone', '(cd clone && npm link)']
    // npm 12 runs no script of a linked folder, so the package cannot refuse there.
    for (const line of isNpm11 ? links : []) {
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
