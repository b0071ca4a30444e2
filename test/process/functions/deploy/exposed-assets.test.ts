// timeout: 200 s
// long
/** `status` names the hidden and suspected assets that the last release has published. */
import { execFileSync } from 'node:child_process'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually } from '../../../support/process/harness.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { haveRelease, LAST_RELEASE, releaseCli } from '../../../support/release.ts'
import { type AppNode, projectOf, startApps } from '../workerd/app-cluster.ts'

const released = haveRelease(LAST_RELEASE) ? test : test.skip
test.after(cleanUp)

released(
  'the finding lasts until a deploy has left them out or was told to keep them',
  async () => {
    const [n1] = (await startApps([{}])) as [AppNode]
    const project = projectOf(
      'shop',
      'export default { fetch: () => new Response() }',
      { assets: { directory: 'www' } },
      {
        'www/index.html': 'home',
        'www/.npmrc': 'a',
        'www/.aws/credentials': 'b',
        'www/talk.key': 'c',
        'www/.well-known/security.txt': 'd',
      },
    )
    const deploy = ['deploy', project, '--engine', 'built-in']
    execFileSync(process.execPath, [
      releaseCli(LAST_RELEASE),
      ...deploy,
      `--data=${n1.node.options.data}`,
    ])
    const problem = async (): Promise<string | false> => {
      const { findings } = JSON.parse((await n1.attempt(['status', '--json'])).stdout)
      return (
        findings.find(({ kind }: { kind: string }) => kind === 'assets-exposed')?.problem ?? false
      )
    }
    assert.is(
      await eventually('the finding', problem),
      'The app shop serves /.aws/credentials (hidden), /.npmrc (hidden), /talk.key (probably a key).',
    )
    writeFiles(project, { 'www/.assetsignore': '!talk.key' })
    await n1.raft(...deploy)
    assert.is((await n1.asset('shop', 'talk.key')).status, 200)
    await eventually('its end', async () => (await problem()) === false)
    await n1.raft('functions', 'rollback', 'shop')
    await eventually('the finding for the earlier code', problem)
  },
)

test.run()
