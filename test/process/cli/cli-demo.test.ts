// long
// packed
/**
 * However the demo ends, no process and no file stays behind; its dot commands do what they say to
 * real processes.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { eventually, Running, raft } from '../../support/process/harness.ts'
import { createLab, namespacesAllowed } from '../../support/process/netns.ts'
import { cleanUpDemos, DEMO_COMMAND, DemoProcess } from './demo-process.ts'

const demo = suite('the end of a demo')
demo.after(cleanUpDemos)

/** A node starts its host of functions only at the first deploy. */
const runs = (started: DemoProcess, nodes: number) =>
  eventually(`${nodes} nodes`, () => started.processes().length === 1 + nodes)

demo('plain commands find it, its shell is an admin, and after SIGTERM nothing stays', async () => {
  const started = new DemoProcess()
  started.running.write('put a 1\n')
  await started.shows(/Success! Set "a" to: "1"/)
  await runs(started, 3)
  const found = await raft(['get', 'a'], { env: { TMPDIR: started.directory } })
  assert.is(found.stdout, '1', found.stderr)
  started.running.write('MEMBERS ADD zoe\n')
  await eventually(
    () => started.running.tail(),
    () => /no node that waits/.test(started.running.stderr),
  )
  assert.equal(await started.running.stop(), { code: 0, signal: null })
  await started.leavesNothing()
})

demo('a signal while it starts: nothing stays', async () => {
  const started = new DemoProcess()
  await eventually('the first node is started', () => started.processes().length > 1)
  started.running.signal('SIGINT')
  await started.running.ended()
  await started.leavesNothing()
})

demo('kill -9 of the demo: its nodes notice, a frozen one too', async () => {
  const started = new DemoProcess()
  started.running.write('put a 1\n.pause n1\n')
  await started.shows(/paused n1/)
  await runs(started, 3)
  await started.running.kill()
  await started.leavesNothing()
})

demo('.kill, .restart, .pause and .resume act on real processes', async () => {
  const started = new DemoProcess()
  started.running.write('put a 1\n.kill leader\n')
  await started.shows(/killed n[123]/)
  await runs(started, 2)
  const [, killed = ''] = /killed (n[123])/.exec(started.running.stdout) ?? []
  started.running.write(`put b 2\n.restart ${killed}\n`)
  await started.shows(new RegExp(`restarted ${killed}`))
  await runs(started, 3)
  // The shell is connected to the leader, and must notice its silence inside an encrypted link.
  started.running.write('get b\n.pause leader\n')
  await started.shows(/paused n[123]/)
  const [, other = ''] = /paused (n[123])/.exec(started.running.stdout) ?? []
  started.running.write(`put c 3\n.resume ${other}\n.nodes\n.kill n9\n`)
  await started.shows(new RegExp(`resumed ${other}`))
  started.running.child.stdin?.end('get c\n')
  const { code } = await started.running.ended()
  assert.match(started.running.stdout, /Success! Set "c" to: "3"/)
  assert.is(code, 2, `the first failed command is .kill n9\n${started.running.tail()}`)
  await started.leavesNothing()
})

const hasOwnPorts = namespacesAllowed()
if (!hasOwnPorts) console.log('SKIP network namespaces: not permitted here')
const withOwnPorts = hasOwnPorts ? demo : demo.skip

withOwnPorts('the nodes take the ports from 7700 on, as far as those are free', async () => {
  const lab = await createLab(1)
  const prefix = lab.hosts[0]?.prefix ?? []
  const occupy = async (port: number): Promise<void> => {
    const program = `net.createServer((s) => s.destroy()).listen(${port}, '127.0.0.1', console.log)`
    const other = new Running({ command: [...prefix, process.execPath, '-e', program] })
    await eventually(
      () => other.tail(),
      () => other.stdout !== '',
    )
  }
  await occupy(7701)
  await occupy(7780)
  const started = new DemoProcess([...prefix, ...DEMO_COMMAND])
  started.running.write('.nodes\n.kill n3\n')
  await started.shows(/n1 .*:7700 .*:\d{5}\nn2 .*:\d{5} .*:7781\nn3 .*:7702 .*:7782\nkilled n3/)
  await occupy(7702)
  started.running.write('.restart n3\n.nodes\n')
  await started.shows(/n3 +running .*:\d{5} .*:\d{5}\n/)
  await started.running.stop()
  await started.leavesNothing()
  await lab.close()
})

demo.run()
