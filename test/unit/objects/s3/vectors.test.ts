/** Signatures and checksums against published values. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ALGORITHMS, createHasher } from '../../../../objects/s3/checksums.ts'
import { payloadOf } from '../../../../objects/s3/payload.ts'
import { Verifier } from '../../../../objects/s3/signature.ts'
import { gather } from '../../../../objects/store.ts'

const vectors = suite('published values of S3')

/**
 * These are the two examples of a chunked upload in Amazon's S3 API reference. The first signature
 * is that of the head.
 */
const PLAIN = [
  '4f232c4386841ef735655705268965c44a0e4690baa4adea153f7db9fa80a0a9',
  'ad80c730a21e5b8d04586a2213dd63b9a0e99e0e2307b0ade35a65485a288648',
  '0055627c9e194cb4542bae2aa5492e3c1575bbb81b612b7d234b86a503ef5497',
  'b6c6ea8a5354eaf15b3cb7646744f4275b71ea724fed81ceb9323e279d449df9',
]
const WITH_TRAILER = [
  '106e2a8a18243abcf37539882f36619c00e2dfc72633413f02d3b74544bfeb8e',
  'b474d8862b1487a5145d686f57f013e54db672cee1c953b3010fb58501ef5aa2',
  '1c1344b170168f8e65b41376b44b20fe354e373826ccbbe2c1d40a8cae51e5c7',
  '2ca2aba2005185cf7159c6277faf83795951dd77a3a99e6e65d5c9f85863f992',
  'd81f82fc3505edab99d459891051a732e8730629a2e4a59689829ca17fe2e435',
]

function decode(
  [signature = '', ...chunks]: readonly string[],
  pieceBytes: number,
  alter = (text: string) => text,
) {
  const trailer = chunks[3]
    ? `x-amz-checksum-crc32c:sOO8/Q==\r\nx-amz-trailer-signature:${chunks[3]}\r\n`
    : ''
  const framed = [65_536, 1024, 0].map(
    (size, at) =>
      `${size.toString(16)};chunk-signature=${chunks[at]}\r\n${'a'.repeat(size) || trailer}\r\n`,
  )
  const bytes = Buffer.from(alter(framed.join('')))
  const body = Array.from({ length: Math.ceil(bytes.length / pieceBytes) }, (_, at) =>
    bytes.subarray(at * pieceBytes, (at + 1) * pieceBytes),
  )
  const payloadHash = `STREAMING-AWS4-HMAC-SHA256-PAYLOAD${trailer && '-TRAILER'}`
  const claim = {
    accessKey: '',
    scope: '20130524/us-east-1/s3/aws4_request',
    time: '20130524T000000Z',
    signedHeaders: [],
    payloadHash,
    signature,
  }
  const headers = new Map([['x-amz-content-sha256', payloadHash]])
  if (trailer) headers.set('x-amz-trailer', 'x-amz-checksum-crc32c')
  const verifier = new Verifier(claim, 'wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY')
  return gather(payloadOf({ headers, body, verifier }, 1e6).bytes).then(String, ({ code }) => code)
}

vectors('signed chunks decode however they are cut, and any change is refused', async () => {
  for (const example of [PLAIN, WITH_TRAILER]) {
    for (const pieceBytes of [7, 87, 88, 1e6])
      assert.ok((await decode(example, pieceBytes)) === 'a'.repeat(66_560))
    assert.is(
      await decode(example, 1e6, (text) => text.replace('aaaa', 'aaab')),
      'SignatureDoesNotMatch',
    )
    for (const signature of example.slice(1)) {
      assert.is(
        await decode(example, 1e6, (text) => text.replace(signature, '0'.repeat(64))),
        'SignatureDoesNotMatch',
      )
    }
  }
})

vectors('each algorithm has its check value, also when its hasher is reused', async () => {
  // The CRCs are from the CRC RevEng catalogue, and the others from their specifications. A value
  // may be only the start of the digest.
  const checks: Record<string, [string, string]> = {
    CRC32: ['123456789', 'cbf43926'],
    CRC32C: ['123456789', 'e3069283'],
    CRC64NVME: ['123456789', 'ae8b14860a799888'],
    MD5: ['abc', '90015098'],
    SHA1: ['abc', 'a9993e36'],
    SHA256: ['abc', 'ba7816bf'],
    SHA512: ['abc', 'ddaf35a1'],
    XXHASH64: ['', 'ef46db3751d8e999'],
    XXHASH3: ['', '2d06800538d394c2'],
    XXHASH128: ['', '99aa06d3014798d8'],
  }
  for (const algorithm of [...ALGORITHMS, ...ALGORITHMS]) {
    const [input, start] = checks[algorithm] as [string, string]
    const hasher = await createHasher(algorithm)
    for (const piece of [...input, '']) hasher.update(Buffer.from(piece))
    assert.is(hasher.digest().toString('hex').slice(0, start.length), start, algorithm)
  }
})

vectors.run()
