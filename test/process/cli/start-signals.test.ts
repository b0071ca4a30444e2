// long
/**
 * A node that is told to end while it starts ends with exit code 0, and takes away its lock and its
 * address.
 */
import { existsSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { patience } from '../../support/patience.ts'
import { cleanUp, NodeProcess, temporaryDirectory } from '../../support/process/harness.ts'

const starts = suite('signals during a start')
starts.after(cleanUp)

const ALONE = ['--expect', '1', '--no-lan', '--no-local']

/** What a start makes, in this order. */
const MADE = ['', 'lock', 'topic', 'identity.json', 'wal', 'endpoint.json']

async function endedAt(moment: (data: string, startedMs: number) => boolean): Promise<string> {
  const data = join(temporaryDirectory(), 'node')
  const node = new NodeProcess({ data, args: ALONE })
  const startedMs = performance.now()
  while (!moment(data, startedMs) && node.running.exit === null) {
    await new Promise((resolve) => setTimeout(resolve, 1))
  }
  const hadBegun = existsSync(data)
  node.running.signal('SIGTERM')
  const { code, signal } = await node.running.ended()
  // The runtime itself needs a few milliseconds before any program can handle a signal; nothing was
  // made then.
  if (code !== 0) {
    const why = `ended with ${code ?? signal}\n${node.running.tail()}`
    assert.ok(signal === 'SIGTERM' && !hadBegun && !existsSync(data), why)
    return 'before'
  }
  const left = existsSync(data) ? readdirSync(data, { recursive: true, encoding: 'utf8' }) : []
  const held = left.filter((name) => /\.sock$|^endpoint\.json$/.test(name))
  assert.equal(held, [], node.running.tail())
  return left.includes('identity.json') ? 'late' : 'early'
}

/** Tells on stderr which packages have run when the handler of SIGTERM is set. */
const WATCHER = `process.on('newListener', (name) => {
  if (name !== 'SIGTERM') return
  const ran = Object.values(require.cache).filter(({ loaded }) => loaded).map(({ filename }) => filename)
  const packages = ran.filter((path) => path.includes('node_modules'))
  process.stderr.write(JSON.stringify({ event: 'test.handled', packages }) + '\\n')
})`

starts('the handler stands before any package has run', async () => {
  const folder = temporaryDirectory()
  const watcher = join(folder, 'watcher.cjs')
  writeFileSync(watcher, WATCHER)
  const env = { NODE_OPTIONS: `--require ${watcher}` }
  const node = new NodeProcess({ data: join(folder, 'node'), args: ALONE, env })
  const { packages } = await node.running.waitForEvent('test.handled')
  assert.equal(packages, [])
  assert.equal(await node.stop(), { code: 0, signal: null })
})

starts('as soon as each of its files is there', async () => {
  for (const name of MADE)
    assert.is.not(await endedAt((data) => existsSync(join(data, name))), 'before')
})

starts('at any time until it runs', async () => {
  const seen: string[] = []
  for (let delayMs = 0; seen.at(-1) !== 'late' || seen.at(-2) !== 'late';) {
    assert.ok(seen.length < 50, `a start takes longer than ${delayMs} ms: ${seen.join(' ')}`)
    seen.push(await endedAt((_data, startedMs) => performance.now() - startedMs >= delayMs))
    // Larger steps on a busy machine, where a start takes longer.
    delayMs += 100 * patience()
  }
})

starts.run()
