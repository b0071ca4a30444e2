// timeout: 300 s
// long
/** `run` beside nodes with TLS and strict access, and beside nodes on Bun and Deno. */
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { AUTHORITY, LOCAL_CERTIFICATE } from '../../support/network/certificate.ts'
import { cleanUp, raft, temporaryDirectory } from '../../support/process/harness.ts'
import { writeFiles } from '../../support/project-files.ts'
import { failOver, type Machine, machinesOf, mayMount, primaryOf } from './lab.ts'

const mounted = mayMount() ? test : test.skip
test.after.each(cleanUp)

for (const runtime of ['node', 'bun', 'deno'] as const) {
  for (const hasTls of runtime === 'node' ? [true] : [false, true]) {
    mounted(`nodes on ${runtime}${hasTls ? ' with TLS and strict access' : ''}`, async () => {
      const folder = temporaryDirectory()
      writeFiles(folder, { ...LOCAL_CERTIFICATE, ca: AUTHORITY })
      const tls = `--tls-cert ${folder}/cert --tls-key ${folder}/key --access strict`.split(' ')
      const machines = await machinesOf(3, 3, hasTls ? tls : [], runtime)
      const [first, second, third] = machines as [Machine, Machine, Machine]
      const grants = '--write volumes/notes/ --write-bucket vol-notes'
      const added = await raft(
        `user add notes ${grants} --data ${first.node.options.data}`.split(' '),
      )
      const { url } = await second.node.running.waitForEvent('node.listening')
      const trust = hasTls ? ['--tls-ca', join(folder, 'ca')] : []
      // This machine must not find the node's certificate or tokens in a data directory.
      const stranger = ['env', `RAFT_P2P_DATA_ROOT=${temporaryDirectory()}`]
      first.start()
      await primaryOf([first])
      second.start(['--connect', `${url}`, '--token', added.stdout.trim(), ...trust], stranger)
      await second.says('a replica')
      const hash = await second.sh('head -c 2000000 /dev/urandom | tee large | md5sum')
      await failOver([first, second])
      third.start()
      await failOver([second, third], ({ run, node }) => Promise.all([run.kill(), node.kill()]))
      assert.is(await third.sh('md5sum < large'), hash)
    })
  }
}

for (const runtime of ['bun', 'deno'] as const) {
  mounted(`run itself on ${runtime} asks for Node`, async () => {
    const { code, stderr } = await raft('run notes --volume data -- true'.split(' '), { runtime })
    assert.is(code, 1, stderr)
    assert.match(stderr, /run itself needs Node.*\n.*Start raft-p2p with Node/)
  })
}

test.run()
