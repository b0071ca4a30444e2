/** S3's checksum algorithms, and the checksum of a multipart object from those of its parts. */
import { createHash } from 'node:crypto'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { crc32 } from 'node:zlib'
import hashWasm from 'hash-wasm/dist/index.umd.js'
import type { Checksum, Part, UploadSummary } from '../../node/state/catalog/records.ts'
import { invalid } from '../errors.ts'
import type { AnswerHeaders } from './request.ts'

export interface Hasher {
  update(bytes: Uint8Array): unknown
  /** Call it once. */
  digest(): Buffer
}

/** The reversed polynomials of the CRCs. */
const POLYNOMIALS: Readonly<Record<string, bigint>> = {
  CRC32: 0xedb8_8320n,
  CRC32C: 0x82f6_3b78n,
  CRC64NVME: 0x9a6c_9329_ac4b_c9b5n,
}

const HASHERS: Readonly<Record<string, () => Hasher | Promise<Hasher>>> = {
  CRC32: () => {
    let crc = 0
    return {
      // zlib resets the CRC when it is given an empty array that has no backing memory.
      update: (bytes) => {
        if (bytes.length > 0) crc = crc32(bytes, crc)
      },
      digest: () => Buffer.from(crc.toString(16).padStart(8, '0'), 'hex'),
    }
  },
  CRC32C: pooled(() => hashWasm.createCRC32(Number(POLYNOMIALS.CRC32C))),
  CRC64NVME: pooled(() => hashWasm.createCRC64(POLYNOMIALS.CRC64NVME?.toString(16))),
  MD5: () => createHash('md5'),
  SHA1: () => createHash('sha1'),
  SHA256: () => createHash('sha256'),
  SHA512: () => createHash('sha512'),
  XXHASH64: pooled(() => hashWasm.createXXHash64()),
  XXHASH3: pooled(() => hashWasm.createXXHash3()),
  XXHASH128: pooled(() => hashWasm.createXXHash128()),
}
export const ALGORITHMS = Object.keys(HASHERS)

/** Reuses WebAssembly instances, because each has its own memory. */
function pooled(create: () => ReturnType<typeof hashWasm.createCRC32>): () => Promise<Hasher> {
  const idle: Awaited<ReturnType<typeof create>>[] = []
  return async () => {
    const instance = (idle.pop() ?? (await create())).init()
    return {
      update: (bytes) => instance.update(bytes),
      digest: () => {
        const digest = Buffer.from(instance.digest('binary'))
        idle.push(instance)
        return digest
      },
    }
  }
}

export function parseAlgorithm(name: string | undefined): string | undefined {
  if (name === undefined || ALGORITHMS.includes(name.toUpperCase())) return name?.toUpperCase()
  throw invalid('the checksum algorithm', `one of ${ALGORITHMS.join(', ')}`, name, 'InvalidRequest')
}

/** `algorithm` must be one of ALGORITHMS. */
export function createHasher(algorithm: string): Hasher | Promise<Hasher> {
  return (HASHERS[algorithm] as () => Hasher | Promise<Hasher>)()
}

/** Returns the checksum that headers or trailers give. */
export function checksumIn(headers: Iterable<readonly [string, string]>): Checksum | undefined {
  const given = [...headers].filter(([name]) =>
    /^x-amz-checksum-(?!(algorithm|type|mode)$)/.test(name),
  )
  if (given.length > 1)
    throw invalid('the number of checksums', 'at most 1', given.length, 'InvalidRequest')
  return (
    given[0] && {
      algorithm: parseAlgorithm(given[0][0].slice('x-amz-checksum-'.length)) as string,
      value: given[0][1],
    }
  )
}

export function typeName(isComposite: boolean): string {
  return isComposite ? 'COMPOSITE' : 'FULL_OBJECT'
}

/**
 * Returns how a multipart upload is checksummed. Only CRCs can be combined into the checksum of the
 * whole object.
 */
export function uploadChecksum(
  algorithm: string | undefined,
  type: string | undefined,
): UploadSummary['checksum'] {
  if (algorithm === undefined && type === undefined) return undefined
  if (algorithm === undefined)
    throw invalid(
      'x-amz-checksum-algorithm',
      'given with x-amz-checksum-type',
      undefined,
      'InvalidRequest',
    )
  const types = [
    ...(algorithm === 'CRC64NVME' ? [] : [true]),
    ...(algorithm in POLYNOMIALS ? [false] : []),
  ]
  const isComposite = types.find(
    (one) => type === undefined || typeName(one) === type.toUpperCase(),
  )
  if (isComposite === undefined)
    throw invalid(
      `the checksum type of ${algorithm}`,
      types.map(typeName).join(' or '),
      type,
      'InvalidRequest',
    )
  return { algorithm, isComposite }
}

/** For the checksum of a part, `whole` is that of the object, which decides the type header. */
export function checksumHeaders(checksum: Checksum | undefined, whole = checksum): AnswerHeaders {
  if (checksum === undefined) return {}
  return {
    [`x-amz-checksum-${checksum.algorithm.toLowerCase()}`]: checksum.value,
    'x-amz-checksum-type': typeName(whole?.value.includes('-') ?? false),
  }
}

export function checksumFields(
  checksum: Checksum | undefined,
  { hasType = true } = {},
): Record<string, string | undefined> {
  if (checksum === undefined) return {}
  return {
    [`Checksum${checksum.algorithm}`]: checksum.value,
    ChecksumType: hasType ? typeName(checksum.value.includes('-')) : undefined,
  }
}

/** Each part must have a checksum of this algorithm. */
export async function combineChecksums(
  { algorithm, isComposite }: NonNullable<UploadSummary['checksum']>,
  parts: readonly Pick<Part, 'size' | 'checksum'>[],
): Promise<Checksum> {
  const digestOf = ({ checksum }: Pick<Part, 'checksum'>): Buffer =>
    Buffer.from(checksum?.value ?? '', 'base64')
  if (isComposite) {
    const hasher = await createHasher(algorithm)
    hasher.update(Buffer.concat(parts.map(digestOf)))
    return { algorithm, value: `${hasher.digest().toString('base64')}-${parts.length}` }
  }
  const polynomial = POLYNOMIALS[algorithm] as bigint
  const digits = polynomial.toString(16).length
  const shifted = crcShifter(polynomial, 4 * digits)
  let crc = 0n
  for (const [at, part] of parts.entries()) {
    crc = shifted(crc, part.size) ^ BigInt(`0x${digestOf(part).toString('hex')}`)
    if (at % 32 === 31) await nextTurn()
  }
  return {
    algorithm,
    value: Buffer.from(crc.toString(16).padStart(digits, '0'), 'hex').toString('base64'),
  }
}

/**
 * The CRC of A followed by B is crc(A) * x^(8 * size of B) + crc(B), modulo the polynomial. The
 * returned function computes that product. In the reversed notation the highest bit stands for x^0.
 */
function crcShifter(polynomial: bigint, bits: number): (crc: bigint, size: number) => bigint {
  const one = 1n << BigInt(bits - 1)
  const times = (a: bigint, b: bigint): bigint => {
    let product = 0n
    let term = b
    for (let bit = one; bit > 0n; bit >>= 1n) {
      if (a & bit) product ^= term
      term = (term >> 1n) ^ (term & 1n ? polynomial : 0n)
    }
    return product
  }
  const powers: bigint[] = []
  for (let power = one >> 8n; powers.length < 40; power = times(power, power)) powers.push(power)
  return (crc, size) =>
    powers.reduce(
      (product, power, at) =>
        Math.floor(size / 2 ** at) % 2 === 1 ? times(product, power) : product,
      crc,
    )
}
