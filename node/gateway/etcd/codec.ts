/** Messages as protobuf and as the JSON of etcd's gateway. Requests are bounded before they cost memory. */
import protobuf, { type Field, type Type } from 'protobufjs'
import protojson from 'protobufjs/ext/protojson.js'
import type { GatewayLimits } from '../limits.ts'
import { requireBoundedJson } from '../requests/json-bounds.ts'
import type { Method } from './rpc.ts'
import { Status, TOO_MANY_OPS } from './status.ts'

/** A flag for compression, and the length. */
export const PREFIX_BYTES = 5
const SMALL_REQUEST_BYTES = 4096
const KEPT_WRITER_BYTES_MAX = 64 * 1024
const FIELDS_MAX = 50_000
/** A comparison and two steps, with all their fields. */
const FIELDS_PER_STEP = 32
/** A string, which may lack its end, a brace, or an integer that `JSON.parse` may round. */
const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"?|[{}]|-?\d[\d.eE+-]*/gs

type Limits = Pick<GatewayLimits, 'stepsMax'>

/** Two bytes can make an object, so the size of a message does not bound its cost. */
class CountingReader extends protobuf.Reader {
  fieldsLeft = 0

  override tag(): number {
    if (--this.fieldsLeft < 0) throw TOO_MANY_OPS
    return super.tag()
  }
}

/** Only single requests of known callers carry values. */
export function requestBytesMax(method: Method, limits: GatewayLimits): number {
  if (method.role === null) return SMALL_REQUEST_BYTES
  return method.unary ? limits.frameBytesMax : SMALL_REQUEST_BYTES + 2 * limits.keyBytesMax
}

/** Its bytes are views of `bytes`. Throws a Status. */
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

/** For all messages: a new writer would grow twice for the smallest value. */
let writer = protobuf.Writer.create()

/** With gRPC's prefix. */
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

/** Of messages from `encodeMessage`. In protobuf that appends their repeated fields. */
export function joinMessages(messages: readonly Uint8Array[]): Uint8Array {
  const bodies = messages.map((message) => message.subarray(PREFIX_BYTES))
  const bytes = Buffer.concat([Buffer.alloc(PREFIX_BYTES), ...bodies])
  bytes.writeUInt32BE(bytes.length - PREFIX_BYTES, 1)
  return bytes
}

/** A body holds any number of messages, one after the other. Unknown fields are ignored, as in etcd. Throws a Status or a Refusal. */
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

/** Fields have their names in the schema, and defaults are left out. The library's printer is ten times slower at base64. */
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
