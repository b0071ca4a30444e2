/** The entry points of the package. packaged.test.ts has each part of the client. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { Running, temporaryDirectory } from '../../support/process/harness.ts'
import { cluster, folder, type Part, run } from './product.ts'

/** Runs the module in the folder of the package, and returns the lines that it prints. */
async function printedBy(program: string): Promise<string[]> {
  writeFileSync(join(folder, 'program.js'), program)
  const running = new Running({ command: [process.execPath, 'program.js'], cwd: folder })
  assert.is((await running.ended()).code, 0, running.tail())
  return running.stdout.trim().split('\n')
}

export const LIBRARY: Part = {
  async 'raft-p2p/client: items, options of a call, errors, and the limit of watches'() {
    const printed = await printedBy(`
      import { connect } from 'raft-p2p/client'
      const failed = (error) => console.log(error.code, error.retriable, error.maybeApplied)
      const db = await connect(['${cluster.url.replace('http', 'ws')}'])
      await db.put('item', 'one')
      await db.put('item', 'two')
      console.log(await db.get('item'), await db.get('absent', { consistency: 'stale' }))
      const [item] = (await db.list('item')).items
      console.log(item.revision - item.createRevision, item.version, item.lease)
      await db.get('item', { signal: AbortSignal.abort() }).catch(failed)
      await Promise.race(['x', 'y', 'z'].map((prefix) => db.watch(prefix).next())).catch(failed)
      db.close()
      await connect(['ws://127.0.0.1:1'], { timeoutMs: 200 }).catch(failed)`)
    assert.equal(printed, [
      'two null',
      '1 2 0',
      'aborted false false',
      'too-large false false',
      'unreachable true false',
    ])
  },

  async 'raft-p2p/client: an own WebSocket sends the requests of one turn in one frame'() {
    const printed = await printedBy(`
      import { connect } from 'raft-p2p/client'
      import Plain from 'ws'
      const frames = []
      class WebSocket extends Plain {
        send(frame, ...more) {
          frames.push(Buffer.from(frame).toString())
          super.send(frame, ...more)
        }
      }
      const db = await connect(['${cluster.url.replace('http', 'ws')}'], { WebSocket })
      await db.put('session', '')
      await Promise.all([1, 2, 3].map((at) => db.put('turn/' + at, '')))
      console.log(frames.find((frame) => frame.includes('turn/')).match(/turn../g).join())
      db.close()`)
    assert.equal(printed, ['turn/1,turn/2,turn/3'])
  },

  async 'raft-p2p and raft-p2p/testing: an own state machine, embedded and simulated'() {
    const options = {
      topic: (await run('topic')).trim(),
      data: temporaryDirectory(),
      expect: 1,
      dht: 'off',
      lan: false,
      listen: '127.0.0.1:0',
    }
    const printed = await printedBy(`
      import { createNode, defineMachine } from 'raft-p2p'
      import { SimulatedCluster } from 'raft-p2p/testing'
      const commands = { add: (state, more) => (state.sum += more) }
      const machine = defineMachine({ initial: { sum: 1 }, commands })
      const node = await createNode(${JSON.stringify(options)}, { machine })
      await node.ready()
      console.log(await (await node.client()).call('add', [2]))
      await node.stop()
      const simulated = new SimulatedCluster({ machine, seed: 1 })
      simulated.untilReady()
      console.log(simulated.call(0, 'add', [3]))`)
    assert.equal(printed, ['3', '4'])
  },
}
