// timeout: 300 s
// long
/** A sync returns only when the cluster has all earlier changes. */
import fs from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually, temporaryDirectory } from '../../support/process/harness.ts'
import { asAdmin } from '../../support/process/s3-cluster.ts'
import { type Machine, mayMount, started } from './lab.ts'

const mounted = mayMount() ? test : test.skip
test.after.each(cleanUp)

const WAYS = ['fsync', 'fdatasync', 'O_SYNC', 'O_DSYNC', 'msync', 'folder']

/**
 * Once the file `go` exists outside the volume, each way writes and syncs in a process of its own,
 * and tells the outcome in a file outside.
 */
async function prepareSyncs(machine: Machine) {
  const outside = temporaryDirectory()
  await machine.python(
    `
import errno, mmap, os, time
def sync(way):
  if way == 'folder':
    os.mkdir('made/inner'); return os.fsync(os.open('made', os.O_RDONLY))
  if way == 'plain': return open('plain', 'w').write('x')
  file = os.open(way, os.O_RDWR | (getattr(os, way) if way[0] == 'O' else 0))
  if way == 'msync':
    mapped = mmap.mmap(file, 3); mapped[:] = b'new'; return mapped.flush()
  os.write(file, b'new')
  if way[0] == 'f': getattr(os, way)(file)
os.mkdir('made')
for way in ${JSON.stringify([...WAYS, 'plain'])}:
  open(way, 'w').write('old')
  if os.fork(): continue
  os.close(1); os.close(2)
  while not os.path.exists('${outside}/go'): time.sleep(0.01)
  if way == 'plain': time.sleep(0.3)
  try: sync(way); result = 'ok'
  except OSError as error: result = errno.errorcode[error.errno]
  open('${outside}/%s %s' % (way, result), 'w')
  os._exit(0)`,
  )
  return {
    go: () => fs.writeFileSync(join(outside, 'go'), ''),
    results: () => fs.readdirSync(outside).filter((name) => name !== 'go'),
  }
}

mounted('each kind of sync waits for the cluster, while other calls go on', async () => {
  const [first, second] = await started(2)
  const { go, results } = await prepareSyncs(first)
  first.node.running.signal('SIGSTOP')
  go()
  await eventually('the plain write', () => results().includes('plain ok'))
  await sleep(300)
  assert.equal(results(), ['plain ok'])
  first.node.running.signal('SIGCONT')
  await eventually('the syncs', () => results().length > WAYS.length)
  await first.run.kill()
  assert.equal(results().sort(), [...WAYS, 'plain'].map((way) => `${way} ok`).sort())
  assert.is(
    await second.sh(`cat ${WAYS.slice(0, -1).join(' ')}; ls made`),
    `${'new'.repeat(5)}inner\n`,
  )
})

mounted('no sync succeeds on a primary that was deposed', async () => {
  const [first, second] = await started(2)
  const { go, results } = await prepareSyncs(first)
  first.run.signal('SIGSTOP')
  await second.says('is the primary')
  go()
  first.run.signal('SIGCONT')
  await first.says('no longer the primary')
  assert.equal(
    results().filter((one) => one.endsWith(' ok') && one !== 'plain ok'),
    [],
  )
})

mounted('syncs at the same time share their commits', async () => {
  const [first] = await started(1)
  const commits = async () =>
    Number(await asAdmin(first.node, (admin) => admin.get('volumes/notes/step')))
  const before = await commits()
  await first.python(`
import os, threading
def work(name):
  file = os.open(name, os.O_RDWR | os.O_CREAT)
  for _ in range(20): os.write(file, b'x'); os.fsync(file)
for at in range(20): threading.Thread(target=work, args=[str(at)]).start()`)
  const count = (await commits()) - before
  assert.ok(count >= 20 && count <= 200, `${count} commits for 400 syncs`)
})

mounted('with --fsync local, a sync does not wait', async () => {
  const [first] = await started(1, ['--fsync', 'local'])
  const { go, results } = await prepareSyncs(first)
  first.node.running.signal('SIGSTOP')
  go()
  await eventually('the syncs', () => results().length > WAYS.length).finally(() =>
    first.node.running.signal('SIGCONT'),
  )
  assert.ok(results().every((one) => one.endsWith(' ok')))
})

test.run()
