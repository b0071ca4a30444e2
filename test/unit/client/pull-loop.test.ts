/**
 * `pullLoop` against the engine's own async generators: any calls, overlapping or not, get the same
 * answers.
 */
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { pullLoop } from '../../../client/pull-loop.ts'

type Loop = AsyncGenerator<number, unknown, undefined>
type Script = readonly ('value' | 'wait' | 'throw' | 'fail')[]
type Calls = readonly ('next' | 'return' | 'throw' | 'pause')[]

const turn = () => new Promise<void>((resolve) => setImmediate(resolve))

async function* generated(script: Script, log: string[]): Loop {
  log.push('begun')
  try {
    for (const [at, step] of script.entries()) {
      if (step === 'value') yield at
      else if (step === 'wait') await turn()
      else throw step
    }
    throw 'throw'
  } finally {
    log.push('ended')
  }
}

function pulled(script: Script, log: string[]): Loop {
  return pullLoop(async ({ wake, fail }) => {
    log.push('begun')
    let at = 0
    const take = (): number | null => {
      const step = script[at++] ?? 'throw'
      if (step === 'value') return at - 1
      if (step === 'throw') throw step
      void turn().then(step === 'wait' ? wake : () => fail(step))
      return null
    }
    return { take, end: () => log.push('ended') }
  })
}

async function outcome(make: typeof pulled, script: Script, calls: Calls) {
  const log: string[] = []
  const loop = make(script, log)
  const answers: Promise<unknown>[] = []
  for (const call of calls) {
    if (call === 'pause') await turn()
    else answers.push(loop[call](`by ${call}` as never).catch((error) => ({ error })))
  }
  return { answers: await Promise.all(answers), log, tag: String(loop) }
}

const loops = suite('pull loops')

loops('answer as async generators do', async () => {
  const script = fc.array(
    fc.constantFrom('value', 'value', 'value', 'wait', 'wait', 'throw', 'fail'),
  )
  const calls = fc.array(fc.constantFrom('next', 'next', 'next', 'pause', 'return', 'throw'))
  const property = fc.property(script, calls, async (steps, made) => {
    assert.equal(await outcome(pulled, steps, made), await outcome(generated, steps, made))
  })
  await fc.assert(property, { numRuns: 500, seed: 1 })
})

loops('`await using` ends one', async () => {
  const log: string[] = []
  const loop = pulled(['value'], log)
  await loop.next()
  await Reflect.get(loop, Reflect.get(Symbol, 'asyncDispose')).call(loop)
  assert.equal(log, ['begun', 'ended'])
})

loops.run()
