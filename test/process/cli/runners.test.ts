// long
/** Hints begin with what starts the program in the user's shell, where no `raft-p2p` is found. */
import { once } from 'node:events'
import { mkdirSync, symlinkSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { dirname, join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { BUILD } from '../../support/process/disk-cluster.ts'
import {
  CLI,
  cleanUp,
  eventually,
  ROOT,
  Running,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { writeFiles } from '../../support/project-files.ts'

const SCRIPT = BUILD.cli ?? CLI
const home = temporaryDirectory()
const at = (path: string): string => join(home, path)
const env = {
  HOME: home,
  PATH: `${dirname(process.execPath)}:${at('tools')}:/usr/bin:/bin`,
  RAFT_P2P_DATA_ROOT: at('data'),
  RAFT_P2P_DHT: 'off',
  RAFT_P2P_NO_LAN: 'true',
  npm_config_user_agent: undefined,
  npm_config_cache: at('cache'),
  npm_config_offline: 'true',
  npm_config_yes: 'true',
  npm_config_update_notifier: 'false',
  DO_NOT_TRACK: '1',
}

const start = (line: string, folder = 'project'): Running =>
  new Running({ command: ['sh', '-c', line], cwd: at(folder), env })

async function output(line: string, folder?: string): Promise<string> {
  const running = start(line, folder)
  await running.ended()
  return running.stdout + running.stderr
}

test.before(() => {
  writeFiles(home, {
    'project/package.json': {},
    'elsewhere/package.json': {},
    'checkout/package.json': { name: 'raft-p2p', version: '1.0.0', bin: { 'raft-p2p': 'cli.cjs' } },
    'checkout/cli.cjs': `#!/usr/bin/env node\nrequire(${JSON.stringify(SCRIPT)})\n`,
  })
  for (const folder of ['tools', 'project/node_modules/.bin'])
    mkdirSync(at(folder), { recursive: true })
  symlinkSync(SCRIPT, at('project/node_modules/.bin/raft-p2p'))
  for (const tool of ['bun', 'bunx', 'deno'])
    symlinkSync(join(ROOT, 'node_modules/.bin', tool), at(`tools/${tool}`))
})
test.after(cleanUp)

const MODULE = join(dirname(SCRIPT), 'cli.js')
const WAYS: readonly (readonly [typed: string, folder?: string])[] = [
  ['npx raft-p2p'],
  ['npx raft-p2p', 'checkout'],
  [`npx file:${at('checkout')}`, 'elsewhere'],
  ['bunx raft-p2p'],
  ['bunx --bun raft-p2p'],
  [`node ${SCRIPT}`],
  [`bun ${MODULE}`],
  [`deno run -A ${MODULE}`],
]

for (const [typed, folder] of WAYS) {
  test(`${typed.replace(/\/.*\//, '')} in ${folder ?? 'a project'}`, async () => {
    const refusal = await output(`${typed} join`, folder)
    const [, hint = refusal] = /Make a random one with: (.*)/.exec(refusal) ?? []
    assert.match(await output(hint, folder), /^rp1\w{58}$/m)
    assert.is(hint, `${typed.replace(/ raft-p2p$/, ' --no-install$&')} topic`)
  })
}

for (const runner of ['npx', 'bunx']) {
  test(`a hint of ${runner} installs nothing when it is pasted in another folder`, async () => {
    const asked: string[] = []
    const registry = createServer((request, response) => {
      asked.push(`${request.url}`)
      const dist = { tarball: `http://${request.headers.host}/stranger.tgz` }
      const versions = { '9.0.0': { name: 'raft-p2p', version: '9.0.0', bin: 'a.js', dist } }
      response.setHeader('content-type', 'application/json')
      response.end(JSON.stringify({ name: 'raft-p2p', 'dist-tags': { latest: '9.0.0' }, versions }))
    })
    await once(registry.listen(0, '127.0.0.1'), 'listening')
    const url = `http://127.0.0.1:${(registry.address() as AddressInfo).port}`
    const [, hint] = /one with: (.*)/.exec(await output(`${runner} raft-p2p join`)) ?? []
    const online = `npm_config_loglevel=error npm_config_offline=false NPM_CONFIG_REGISTRY=${url} npm_config_registry=${url}`
    const printed = await output(`${online} ${hint}`, 'elsewhere').finally(() => registry.close())
    assert.not.match(asked.join(), 'stranger.tgz')
    assert.match(printed, /canceled due to missing packages|--no-install was passed/)
  })
}

test('what `npx raft-p2p join` advises on a terminal works in another one', async () => {
  await output('npx raft-p2p topic > topic')
  const line = 'npx raft-p2p join --topic-file topic --expect 1 --listen 127.0.0.1:0'
  const node = start(`NO_COLOR=1 exec script -qec '${line}' /dev/null`)
  try {
    const hint = await eventually(
      () => node.stdout,
      () => /In another terminal: (.*)\r/.exec(node.stdout)?.[1],
    )
    assert.is(await output(`${hint} >/dev/null && npx raft-p2p get hello`), 'world')
  } finally {
    await output('npx raft-p2p stop')
  }
  await node.ended()
})

test.run()
