/**
 * Encodes and decodes etcd's messages, as protobuf and as the JSON of etcd's gateway. It limits how
 * many fields a request may decode into.
 */
import protobuf, { type Field, type Type } from 'protobufjs'
import protojson from 'protobufjs/ext/protojson.js'
import type { GatewayLimits } from '../limits.ts'
import { requireBoundedJson } from '../requests/json-bounds.ts'
import type { Method } from './rpc.ts'
import { Status, TOO_MANY_OPS } from './status.ts'

/** The size of gRPC's message prefix: a compression flag and the length. */
export const PREFIX_BYTES = 5
const SMALL_REQUEST_BYTES = 4096
const KEPT_WRITER_BYTES_MAX = 64 * 1024
const FIELDS_MAX = 50_000
/**
 * The protobuf fields allowed per unit of `stepsMax`, the limit on the steps of a transaction:
 * enough for a transaction's comparison and one operation in each of its two branches.
 */
const FIELDS_PER_STEP = 32
/**
 * Matches a JSON string (even an unterminated one), a brace, or a number, which `JSON.parse` might
 * round.
 */
const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"?|[{}]|-?\d[\d.eE+-]*/gs

type Limits = Pick<GatewayLimits, 'stepsMax'>

/**
 * Limits the number of decoded fields. Two bytes can create an object, so the size of a message
 * does not bound its cost.
 */
class CountingReader extends protobuf.Reader {
  fieldsLeft = 0

  override tag(): number {
    if (--this.fieldsLeft < 0) throw TOO_MANY_OPS
    return super.tag()
  }
}

/**
 * Returns the size limit of a request. Only unary methods that need a role carry stored values, so
 * all others get a small limit.
 */
export function requestBytesMax(method: Method, limits: GatewayLimits): number {
  if (method.role === null) return SMALL_REQUEST_BYTES
  return method.unary ? limits.frameBytesMax : SMALL_REQUEST_BYTES + 2 * limits.keyBytesMax
}

/** Decodes a request, whose bytes fields are views into `bytes`. Throws a Status. */
export function decodeMessage(type: Type, bytes: Uint8Array, { stepsMax }: Limits): object {
  const reader = new CountingReader(bytes)
  reader.fieldsLeft = Math.max(FIELDS_MAX, FIELDS_PER_STEP * stepsMax)
  try {
    return type.decode(reader)
  } catch (error) {
    const { message } = error as Error
    if (error === TOO_MANY_OPS || message === 'max depth exceeded') throw TOO_MANY_OPS
    throw new Status('internal', `grpc: error unmarshalling request: ${message}`)
  }
}

/**
 * The writer is reused, because a new one would grow its buffer twice even for the smallest value.
 * It is replaced after a large message.
 */
let writer = protobuf.Writer.create()

/** Encodes a message with gRPC's prefix. */
export function encodeMessage(type: Type, message: object): Uint8Array {
  const used = writer
  try {
    const bytes = type.encode(message, used.bool(false).fixed32(0)).finish() as Buffer
    bytes.writeUInt32BE(bytes.length - PREFIX_BYTES, 1)
    if (bytes.length <= KEPT_WRITER_BYTES_MAX) used.reset()
    return bytes
  } finally {
    if (used.len > 0) writer = protobuf.Writer.create()
  }
}

/**
 * Decodes the JSON messages that a body holds one after the other. Unknown fields are ignored, as
 * in etcd. Throws a Status or a Refusal.
 */
export function decodeJsonMessages(type: Type, body: Uint8Array, limits: Limits): object[] {
  requireBoundedJson(body, limits)
  let depth = 0
  const asList = Buffer.from(body)
    .toString()
    .replace(JSON_TOKEN, (token) => {
      if (token === '{') return depth++ === 0 ? ',{' : token
      if (token === '}') depth--
      return /^-?\d{16,20}$/.test(token) ? `"${token}"` : token
    })
  let encoded: Uint8Array[]
  try {
    const values = JSON.parse(`[${asList.replace(/^\s*,/, '')}]`) as unknown[]
    const options = { ignoreUnknownFields: true }
    encoded = values.map((value) => type.encode(protojson.fromJson(type, value, options)).finish())
  } catch (error) {
    throw new Status('invalidArgument', (error as Error).message.slice(0, 200))
  }
  return encoded.map((bytes) => decodeMessage(type, bytes, limits))
}

/**
 * Converts a message to JSON, with the schema's field names and without defaults. The library's
 * printer is ten times slower at base64.
 */
export function jsonOf(type: Type, message: object): object {
  const json: Record<string, unknown> = {}
  for (const field of type.fieldsArray) {
    const value = (message as Record<string, unknown>)[field.name]
    if (!value || (value as ArrayLike<unknown>).length === 0) continue
    json[field.resolve().protoName ?? field.name] = field.repeated
      ? (value as unknown[]).map((one) => jsonOfValue(field, one))
      : jsonOfValue(field, value)
  }
  return json
}

function jsonOfValue({ type, resolvedType }: Field, value: unknown): unknown {
  if (resolvedType instanceof protobuf.Type) return jsonOf(resolvedType, value as object)
  if (resolvedType !== null) return resolvedType.valuesById[value as number]
  if (type !== 'bytes') return type.endsWith('64') ? String(value) : value
  const { buffer, byteOffset, length } = value as Uint8Array
  return Buffer.from(buffer, byteOffset, length).toString('base64')
}
