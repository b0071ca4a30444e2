/** A node reports the certificate that it really serves, whether a renewal succeeds or fails. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Certificate } from '../../../../node/gateway/certificate.ts'
import { createLog } from '../../../../options/log.ts'
import { fingerprintsIn } from '../../../../protocol/secure/node-tls.ts'
import { NAMED_CERTIFICATES } from '../../../support/network/certificate.ts'
import { temporaryDirectory } from '../../../support/storage/storage.ts'
import { eventually } from '../../../support/wait.ts'

const [NAMED, RENEWED] = NAMED_CERTIFICATES
const renewal = suite('a renewed certificate')

renewal('that cannot be taken over leaves the old one known, and says why once', async () => {
  const folder = temporaryDirectory()
  const files = { cert: join(folder, 'cert.pem'), key: join(folder, 'key.pem') }
  const write = (pair: { readonly cert: string; readonly key: string }): void => {
    writeFileSync(files.cert, pair.cert)
    writeFileSync(files.key, pair.key)
  }
  write(NAMED)
  const certificate = new Certificate(files)
  const lines: string[] = []
  const log = createLog({ format: 'json', level: 'info', write: (line) => lines.push(line) })
  write(RENEWED)
  let tries = 0
  const timer = certificate.watch(log, () => {
    tries++
    throw new Error('not on this runtime')
  })
  await eventually('a second try', () => tries > 1, 20_000)
  clearInterval(timer)
  assert.is(certificate.fingerprint, fingerprintsIn(NAMED.cert)[0])
  assert.is(lines.length, 1)
  assert.match(String(lines[0]), 'not on this runtime')
})

renewal('and key that do not belong together start no node', () => {
  const folder = temporaryDirectory()
  const files = { cert: join(folder, 'cert.pem'), key: join(folder, 'key.pem') }
  writeFileSync(files.cert, NAMED.cert)
  writeFileSync(files.key, RENEWED.key)
  assert.throws(() => new Certificate(files), /they do not belong together/)
})

renewal('is asked for in time, and a wrong clock is told from an old certificate', () => {
  const folder = temporaryDirectory()
  const files = { cert: join(folder, 'cert.pem'), key: join(folder, 'key.pem') }
  writeFileSync(files.cert, NAMED.cert)
  writeFileSync(files.key, NAMED.key)
  const certificate = new Certificate(files)
  const problemOn = (day: string) => certificate.problemAt(Date.parse(`${day}T12:00:00Z`)) ?? ''
  assert.is(problemOn('2030-01-01'), '')
  assert.match(problemOn('1970-01-02'), /valid only from 2026-12-17 on: look at the clock/)
  assert.match(problemOn('2126-11-20'), /expires on 2126-11-23/)
  assert.match(problemOn('2127-01-01'), /expired on 2126-11-23: clients refuse it/)
})

renewal('may have CRLF or CR line ends, also in UTF-16', () => {
  const folder = temporaryDirectory()
  const files = { cert: join(folder, 'cert.pem'), key: join(folder, 'key.pem') }
  for (const end of ['\r\n', '\r\r\n', '\r']) {
    writeFileSync(files.cert, NAMED.cert.replaceAll('\n', end))
    writeFileSync(files.key, NAMED.key.replaceAll('\n', end), 'utf16le')
    assert.is(new Certificate(files).fingerprint, fingerprintsIn(NAMED.cert)[0])
  }
})

renewal.run()
