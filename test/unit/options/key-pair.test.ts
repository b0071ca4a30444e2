import { spawnSync } from 'node:child_process'
import crypto from 'hypercore-crypto'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { newKeyPair } from '../../../options/key-pair.ts'
import { TYPESCRIPT } from '../../runner/run-file.ts'

test('a key pair is the one that libsodium makes of its seed', () => {
  const { publicKey, secretKey } = newKeyPair()
  assert.equal({ publicKey, secretKey }, crypto.keyPair(secretKey.subarray(0, 32)))
  assert.not.equal(newKeyPair().publicKey, publicKey)
})

test('a garbage collection while a key pair is made does not hang the process', () => {
  const source = new URL('../../../options/key-pair.ts', import.meta.url)
  // Node sets this field of a JWK while it holds the key's lock, so the setter collects at the
  // worst moment.
  const script = `
    const { newKeyPair } = await import('${source}')
    Object.defineProperty(Object.prototype, 'crv', { set: () => gc() })
    newKeyPair()`
  const flags = ['--expose-gc', '--import', TYPESCRIPT, '--input-type=module']
  const { status } = spawnSync(process.execPath, [...flags, '-e', script], { timeout: 30_000 })
  assert.is(status, 0)
})

test.run()
