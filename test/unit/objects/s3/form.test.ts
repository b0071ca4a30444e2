/** Forms are read whole however they are cut, and damaged ones are refused. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Dice } from '../../../../node/testing/dice.ts'
import { readForm } from '../../../../objects/s3/form.ts'
import { gather } from '../../../../objects/store.ts'
import { BOUNDARY, FORM_TYPE, formOf } from '../../../support/s3-forms.ts'
import { SEED } from '../../../support/seed.ts'

const dice = new Dice(SEED)
const END = `\r\n--${BOUNDARY}`

async function read(body: Buffer, pieceBytesMax = 1e6) {
  const pieces = []
  for (let at = 0; at < body.length; at += pieces.at(-1)?.length ?? 0)
    pieces.push(body.subarray(at, at + dice.between(1, pieceBytesMax)))
  try {
    const { fields, fileName, file } = await readForm(FORM_TYPE, pieces)
    return [`${await gather(file)}`, fileName, ...fields]
  } catch (error) {
    return (error as { code: string }).code
  }
}

test('a file of near boundaries arrives unchanged in any pieces', async () => {
  for (let round = 0; round < 400; round++) {
    const file = Array.from(
      { length: dice.below(8) },
      () => END.slice(0, dice.below(END.length)) + dice.pick(['', 'x', 'yz']),
    ).join('')
    const body = formOf({
      Key: `é${file}`,
      empty: '',
      file,
      ...(round % 2 && { submit: 'ignored' }),
    })
    assert.equal(await read(body, dice.magnitude(1, 600)), [
      file,
      'é $&.txt',
      ['key', `é${file}`],
      ['empty', ''],
    ])
  }
})

test('a form that is cut off within its file or before is refused', async () => {
  const body = formOf({ key: 'k', file: 'some content' })
  for (let length = 0; length < body.length - 2; length++)
    assert.is(await read(body.subarray(0, length)), 'MalformedPOSTRequest', `${length}`)
})

test('a damaged form neither hangs nor throws another error', async () => {
  const text = `${formOf({ key: 'k', file: 'content', late: '' })}`
  for (let round = 0; round < 1500; round++) {
    const at = dice.below(text.length)
    const piece = dice.pick([
      '',
      END,
      `${END}--`,
      END + END,
      '\r\n',
      '\r\n ',
      '"',
      ';',
      '\r\n__proto__: a',
      '\r\nContent-Type: a; charset',
      '\r\nContent-Type: a;charset=x',
      "; filename*=x''%",
    ])
    const result = await read(
      Buffer.from(text.slice(0, at) + piece + text.slice(at + dice.below(3) * dice.below(40))),
      200,
    )
    assert.ok(
      Array.isArray(result) || /^(MalformedPOSTRequest|InvalidArgument)$/.test(result),
      `${at} ${piece}: ${result}`,
    )
  }
})

test('only the file may be long, and there is one', async () => {
  const many = Object.fromEntries(Array.from({ length: 300 }, (_, at) => [at, '']))
  for (const fields of [
    { key: 'k'.repeat(1e6), file: '' },
    { file: '', late: 'k'.repeat(1e6) },
    { ...many, file: '' },
    { file: 'a', FILE: 'b' },
  ])
    assert.is(await read(formOf(fields)), 'MalformedPOSTRequest')
  assert.is((await read(formOf({ file: 'f'.repeat(3e6) })))[0]?.length, 3e6)
})

test.run()
