/** Values of several lines in the shell. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { batch, closeShellLabs, FakeTerminal, openShellLab } from '../../support/shell-lab.ts'

const JSON_TEXT = JSON.stringify({ text: 'a "} ] \\', list: [1, { get: true }] }, null, '\t')

test.after.each(closeShellLabs)

/** Sends each part as one read of the terminal. Returns the screen, and the value of `k`. */
async function typed(...parts: string[]): Promise<{ screen: string; value: string }> {
  const lab = await openShellLab()
  const terminal = new FakeTerminal(lab)
  await terminal.shows(/> /)
  for (const part of [...parts, 'EXIT\r']) {
    terminal.types(part)
    await new Promise(setImmediate)
  }
  await terminal.left()
  return { screen: terminal.text, value: (await lab.client.get('k')) ?? '' }
}

test('a pasted value is stored whole, however the terminal sends it', async () => {
  for (const value of [JSON_TEXT, '[\n  1,\n\n  2\n]', `'${JSON_TEXT}'`, '"one\ndel k\ntwo"']) {
    for (const end of ['\r', '\n', '\r\n']) {
      const paste = `PUT k ${value}`.replaceAll('\n', end)
      const cutAtTabs = `${paste}\r`.split(/(?<=\t)/)
      for (const parts of [[paste + end], [`\x1b[200~${paste}\x1b[201~`, '\r'], cutAtTabs]) {
        const got = await typed(...parts)
        assert.is(got.value, value)
        assert.not.match(got.screen, /warning|no command/)
      }
    }
  }
})

test('the commands of one paste run one by one, each with its value', async () => {
  const { value } = await typed('PUT k 1\rCAS k 1 {\r}\rAPPEND k [\r2]\rAPPEND k :-[\r')
  assert.is(value, '{\n}[\n2]:-[')
})

test('a value that stays open or goes on without brackets gets a warning', async () => {
  for (const [parts, wanted] of [
    [['PUT k {\r', '\r'], '{'],
    [['PUT k [\rAPPEND k 1]\r'], '[1]'],
    [['PUT k name: a\rsize: 2\r'], 'name: a'],
  ] as const) {
    const { screen, value } = await typed(...parts)
    assert.is(value, wanted)
    assert.match(screen, 'warning: the value ')
  }
})

test('JSON of several lines is one argument of CALL', async () => {
  const lab = await openShellLab()
  const calls: unknown[][] = []
  Object.assign(lab.client, { call: async (...given: unknown[]) => calls.push(given.flat()) })
  const terminal = new FakeTerminal(lab)
  terminal.types(`CALL add [1] ${JSON_TEXT} 5\rEXIT\r`)
  await terminal.left()
  assert.equal(calls[0]?.slice(0, 4), ['add', [1], JSON.parse(JSON_TEXT), 5])
})

test('Ctrl-C drops an open value, and the shell goes on', async () => {
  assert.is((await typed('PUT k {\r1,\r', '\x03', 'APPEND k x\r')).value, 'x')
})

test('a script keeps to one command per line', async () => {
  const lab = await openShellLab()
  assert.match((await batch(lab, 'PUT k {\n}\n')).err, 'no command }')
  assert.is(await lab.client.get('k'), '{')
})

test.run()
