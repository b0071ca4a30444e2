/** The `aws-chunked` framing under random cuts and damage. */
import { crc32 } from 'node:zlib'
import * as fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ObjectError } from '../../../../objects/errors.ts'
import { payloadOf } from '../../../../objects/s3/payload.ts'
import { gather } from '../../../../objects/store.ts'
import { damaged, damages } from '../../../fuzz/decoders/mutations.ts'

const chunks = fc.array(fc.uint8Array({ minLength: 1, maxLength: 40 }), { maxLength: 4 })
const pieceBytes = fc.integer({ min: 1, max: 50 })
const SETTINGS = { seed: 1, numRuns: 500 }

function framed(parts: readonly Uint8Array[]): Buffer {
  const checksum = Buffer.alloc(4)
  checksum.writeUInt32BE(crc32(Buffer.concat(parts)))
  return Buffer.concat([
    ...parts.flatMap((part) => [
      Buffer.from(`${part.length.toString(16)}\r\n`),
      part,
      Buffer.from('\r\n'),
    ]),
    Buffer.from(`0\r\nx-amz-checksum-crc32:${checksum.toString('base64')}\r\n\r\n`),
  ])
}

function decode(bytes: Uint8Array, size: number): Promise<Buffer> {
  const body = Array.from({ length: Math.ceil(bytes.length / size) }, (_, at) =>
    bytes.subarray(at * size, (at + 1) * size),
  )
  const headers = new Map([
    ['x-amz-content-sha256', 'STREAMING-UNSIGNED-PAYLOAD-TRAILER'],
    ['x-amz-trailer', 'x-amz-checksum-crc32'],
  ])
  return gather(payloadOf({ headers, body, verifier: null }, 1e6).bytes)
}

test('a body yields its data however it is cut', () =>
  fc.assert(
    fc.property(chunks, pieceBytes, async (parts, size) => {
      assert.equal(await decode(framed(parts), size), Buffer.concat(parts))
    }),
    SETTINGS,
  ))

test('a damaged body gets an error of S3, or still yields its data', () =>
  fc.assert(
    fc.property(chunks, pieceBytes, damages, (parts, size, all) =>
      decode(damaged(framed(parts), all), size).then(
        (data) => assert.equal(data, Buffer.concat(parts)),
        (error) => assert.instance(error, ObjectError),
      ),
    ),
    SETTINGS,
  ))

test.run()
