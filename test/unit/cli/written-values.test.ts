/**
 * Durations, sizes, numbers, tokens, secrets and lines of the shell in the forms that people write.
 */

import { X509Certificate } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import * as fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { parseDurationMs } from '../../../base/duration.ts'
import { parseBytes, parseWholeNumber } from '../../../base/text/numbers.ts'
import { bareToken } from '../../../base/text/token.ts'
import type { Invocation } from '../../../cli/command.ts'
import { targetOf } from '../../../cli/data/etcd/target.ts'
import { secretIn } from '../../../cli/functions/given-secret.ts'
import { LineReader, wordFor } from '../../../cli/output/words.ts'
import { findCommand, loadLineReaders } from '../../../cli/shell/dispatch.ts'
import { linesOf } from '../../../cli/shell/script-lines.ts'
import { findKnownCluster } from '../../../client/locate/known-cluster.ts'
import { localVariables } from '../../../functions/build/project/local-variables.ts'
import { secretValue, storedSecret } from '../../../functions/store/secret-value.ts'
import { CERTIFICATE, CERTIFICATE_KEY } from '../../support/network/certificate.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'

const SEEDED = { seed: 24, numRuns: 500 }
const space = fc.constantFrom('', ' ')
const around = fc.constantFrom('', ' ', '\r', '\n')
const latin1 = (text: string): Buffer => Buffer.from(text, 'latin1')

test('a duration is the sum of its parts', async () => {
  const units = [
    [86_400_000, 'd', 'days'],
    [3_600_000, 'h', 'H', 'hours'],
    [60_000, 'm', 'min'],
    [1000, 's', 'sec', 'Seconds'],
    [1, 'ms'],
  ] as const
  const part = ([ms, ...names]: (typeof units)[number]) =>
    fc.option(
      fc
        .tuple(fc.nat(4000), space, fc.constantFrom(...names), space)
        .map(([quarters, ...rest]) => ({
          ms: (quarters / 4) * ms,
          text: quarters / 4 + rest.join(''),
        })),
    )
  const property = fc.property(fc.tuple(...units.map(part)), around, (parts, end) => {
    const given = parts.filter((one) => one !== null)
    const sum = Math.round(given.reduce((ms, one) => ms + one.ms, 0))
    const text = end + given.map((one) => one.text).join('') + end
    assert.is(parseDurationMs(text), given.length === 0 ? null : sum)
  })
  await fc.assert(property, SEEDED)
})

test('a size is its number times its unit', async () => {
  const units = {
    B: 1,
    KiB: 2 ** 10,
    k: 2 ** 10,
    Mi: 2 ** 20,
    G: 2 ** 30,
    kB: 1e3,
    MB: 1e6,
    gb: 1e9,
  }
  const unit = fc.constantFrom(...Object.entries(units))
  const property = fc.property(
    fc.nat(1e5),
    space,
    unit,
    around,
    (count, gap, [name, bytes], end) => {
      assert.is(parseBytes(`${count}${gap}${name}${end}`), count * bytes)
      if (bytes > 1) assert.is(parseBytes(`${count}.5${name}`), count * bytes + bytes / 2)
    },
  )
  await fc.assert(property, SEEDED)
  assert.equal(['1_048_576', '1.1KiB'].map(parseBytes), [2 ** 20, 1126])
  assert.equal(['10_000', '+5', ' 3\r', '007'].map(parseWholeNumber), [10_000, 5, 3, 7])
})

test('a number with two readings, or with anything left over, is refused', async () => {
  for (const text of ['1,5s', '1h30', '30m1h', '1s1s', '1M', '1:30', '-1s', '1w', '', '1.s']) {
    assert.is(parseDurationMs(text), null, text)
  }
  for (const text of ['1,5M', '1,024', '1 024', '1.5', '1MiBs', '-1', '_', '1_0', '']) {
    assert.is(parseBytes(text), null, text)
    assert.is(parseWholeNumber(text), null, text)
  }
  const stray = fc.constantFrom(',', '-', '/', '%', 'x', '\u0663')
  const property = fc.property(fc.nat(), stray, fc.nat(20), (count, char, at) => {
    const spoil = (text: string): string => text.slice(0, at) + char + text.slice(at)
    assert.is(parseDurationMs(spoil(`${count}s`)), null)
    assert.is(parseBytes(spoil(`${count}MiB`)), null)
  })
  await fc.assert(property, SEEDED)
})

test('a token loses its line end and what else surrounds it', () => {
  const utf16 = Buffer.from('\ufeffa-b_c\r\n', 'utf16le').toString()
  const forms = ['a-b_c\n', '\ufeff a-b_c\r\n', '"a-b_c"', '# ci\nRAFT_P2P_TOKEN=a-b_c\n', utf16]
  for (const form of forms) assert.is(bareToken(form), 'a-b_c')
})

test('a secret that is text is the same however it was saved', () => {
  const texts: readonly [Buffer, string][] = [
    [Buffer.from('\ufeffabcd\r\n', 'utf16le'), 'abcd'],
    [Buffer.from('abcd', 'utf16le'), 'abcd'],
    [Buffer.from('\ufeff abcd \r\n\r\n'), 'abcd'],
    [latin1('caf\xe9\r\n'), 'café'],
    [Buffer.from(' a '), ' a '],
    [Buffer.from('-----A\r\n b\r\n'), '-----A\r\n b'],
    [Buffer.from('-----A\r b\r'), '-----A\r b'],
  ]
  for (const [bytes, text] of texts) assert.is(secretIn(bytes), text)
})

test('a random key reaches the function byte for byte', async () => {
  const key = fc.noBias(fc.uint8Array({ minLength: 16, maxLength: 64 }))
  const property = fc.property(key, (bytes) => {
    const stored = JSON.parse(JSON.stringify(storedSecret(secretIn(bytes))))
    assert.equal([...Buffer.from(secretValue(stored))], [...bytes])
  })
  await fc.assert(property, SEEDED)
})

test('any words, written as the shell prints them, are read back', async () => {
  const word = fc.oneof(
    fc.uint8Array(),
    fc.string({ unit: 'binary' }).map((text) => new TextEncoder().encode(text)),
  )
  const gap = fc.constantFrom(' ', '\t', '  ')
  const property = fc.property(fc.array(word), gap, (words, between) => {
    const line = between + words.map((one) => wordFor(one)).join(between) + between
    assert.equal(
      new LineReader(line).words().map(({ bytes }) => bytes),
      words,
    )
  })
  await fc.assert(property, SEEDED)
})

test('no indent changes what a line of the shell writes', async () => {
  const readers = await loadLineReaders()
  const indent = fc.string({ unit: fc.constantFrom(' ', '\t', '\ufeff', '\u00a0', '\u200b', '\f') })
  const property = fc.property(indent, async (before) => {
    const found = findCommand(`${before}PUT u 1`, readers, new Map())
    const written: string[] = []
    const put = async (...given: [Uint8Array, string]) => {
      written.push(...given.slice(0, 2).map((one) => Buffer.from(one).toString()))
      return { revision: 1 }
    }
    if (found.type === 'run') await found.run({ put } as never, { json: true, print() {} } as never)
    assert.equal(written, ['u', '1'])
  })
  await fc.assert(property, { ...SEEDED, numRuns: 50 })
})

test('a line that would write another key than it seems to is refused', async () => {
  const readers = await loadLineReaders()
  const refused = {
    "PUT 'a key' v": /double quotes/,
    'PUT “a key” v': /double quotes/,
    'PUT k\u00a0two words': /no-break space/,
    'APPEND --lease 5 k v': /takes no --lease/,
    'LIST --stale': /takes no --stale/,
    'PUT "\\u{d800}" v': /unknown escape/,
    'CALL f "\\xff"': /not valid UTF-8/,
    [`LIST${' a'.repeat(70_000)}`]: /at most 65536 words/,
  }
  const find = (line: string) => findCommand(line, readers, new Map())
  for (const [line, cause] of Object.entries(refused)) assert.throws(() => find(line), cause)
  assert.match(`${find('PUT k v ').remark}`, 'part of the value')
  assert.is(find('GET k ').remark, undefined)
  const plain = ['PUT --lease 5 k v', 'DEL --prefix k', 'LIST --limit 1', "PUT 'a' b", 'GET --x']
  for (const line of [...plain, 'GET "--stale"', 'CAS --absent k v', 'WATCH --from 1']) {
    assert.is(find(line).type, 'run', line)
  }
})

test('a script may be Windows-1252 or end its lines with CR; an undecodable line ends it', async () => {
  async function lines(bytes: Buffer): Promise<string[]> {
    const all: string[] = []
    async function* input() {
      yield bytes
    }
    try {
      for await (const line of linesOf(input())) all.push(line)
    } catch (error) {
      all.push((error as Error).message)
    }
    return all
  }
  assert.equal(await lines(latin1('a caf\xe9\rb \x80\r')), ['a café', 'b €'])
  const refusal = 'line 2 is not valid UTF-8 or Windows-1252'
  assert.equal(await lines(latin1('a\nb \x81\nc\n')), ['a', refusal])
})

for (const [ends, end] of Object.entries({ LF: '\n', CRLF: '\r\n', CR: '\r' })) {
  const saved = (name: string, text: string): string => {
    const path = join(temporaryDirectory(), name)
    writeFileSync(path, text.replaceAll('\n', end))
    return path
  }
  const given = (flags: Invocation['flags']): Invocation =>
    ({ flags, io: { env: { HOME: temporaryDirectory() } } }) as unknown as Invocation
  const endpoint = 'https://127.0.0.1:1'

  test(`.dev.vars and .env may have ${ends} line ends`, () => {
    for (const name of ['.dev.vars', '.env']) {
      const folder = dirname(saved(name, 'A=1\n# a comment\nB="two\nlines"\nC=3\n'))
      assert.equal(localVariables([folder], null, () => {}).variables, {
        A: '1',
        B: 'two\nlines',
        C: '3',
      })
    }
  })

  test(`blank and indented ${ends} lines in .dev.vars change no variable`, () => {
    const text = `A=1\n  \nB="x\n  \n# y\nZ=0"\n  # C=3\n\t\n\texport D='4' # d\nE= \nF=a=b\n# G=7`
    const { variables } = localVariables([dirname(saved('.dev.vars', text))], null, () => {})
    assert.equal({ ...variables }, { A: '1', B: 'x\n  \n# y\nZ=0', D: '4', E: '', F: 'a=b' })
  })

  test(`a password file for etcd may end with ${ends}`, () => {
    const flags = { endpoint, user: 'root', 'password-file': saved('password', ' a b \n') }
    assert.equal(targetOf(given(flags)).login, { name: 'root', password: ' a b ' })
  })

  test(`a certificate and key for etcd may have ${ends} line ends`, () => {
    const flags = { endpoint, cert: saved('cert', CERTIFICATE), key: saved('key', CERTIFICATE_KEY) }
    assert.not.throws(() => targetOf(given(flags)))
  })

  test(`--tls-ca may have ${ends} line ends`, async () => {
    const flags = { connect: endpoint, token: 'token', 'tls-ca': saved('ca', CERTIFICATE) }
    const { tls } = await findKnownCluster(given(flags), async () => null)
    assert.is(new X509Certificate(tls?.ca ?? '').subject, 'CN=localhost')
  })
}

test.run()
