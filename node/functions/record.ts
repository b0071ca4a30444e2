/**
 * A deployed function, as it lies in the key-value store: a signature, and the record in JSON. A client with a write token can change the key,
 * but only an administrator can make the signature, so only an administrator can run code on the machines.
 */
import { createHmac, timingSafeEqual } from 'node:crypto'
import { decodeJsonObject } from '../../protocol/json.ts'
import { decrypt, encrypt } from './cipher.ts'

export type Variables = Readonly<Record<string, string>>

export interface FunctionRecord {
  readonly name: string
  readonly version: number
  /** The version that brought this code: an earlier one after a rollback or a new setting. */
  readonly codeOf: number
  /** One ES module. */
  readonly code: string
  /** When `scheduled` runs; null: never. */
  readonly cron: string | null
  /** Of which keys `changed` hears; null: of none. */
  readonly watch: string | null
  readonly settings: Variables
  /** Encrypted in the store. */
  readonly secrets: Variables
  readonly deployedAt: string
}

/** All keys of functions begin so. */
export const FUNCTIONS_PREFIX = 'functions/'
/** Leaves room for the record in a value of 1 MiB. */
export const CODE_BYTES_MAX = 900_000
export const NOT_ON_BUN = 'Bun cannot limit what a function may do: use Node or Deno'
const NAME = /^[a-z0-9][a-z0-9-]{0,62}$/

export function isFunctionName(name: string): boolean {
  return NAME.test(name)
}

export function keyOf(name: string): string {
  return `${FUNCTIONS_PREFIX}${name}`
}

/** An earlier version, for a rollback. */
export function keyOfVersion(name: string, version: number): string {
  return `${FUNCTIONS_PREFIX}${name}/versions/${version}`
}

/** The key of a present version has no further slash. */
export function nameIn(key: string): string | null {
  const name = key.slice(FUNCTIONS_PREFIX.length)
  return key.startsWith(FUNCTIONS_PREFIX) && isFunctionName(name) ? name : null
}

/** `adminToken`: the present one of the cluster. */
export function sealRecord(record: FunctionRecord, adminToken: string): string {
  const secrets = encrypt(record.secrets, keyOf(record.name), adminToken)
  const json = JSON.stringify({ ...record, secrets })
  return `${signatureOf(json, adminToken)}\n${json}`
}

/** Null when no administrator has signed this for this name, or the tokens were renewed since. */
export function openRecord(
  name: string,
  sealed: string,
  adminToken: string,
): FunctionRecord | null {
  const end = sealed.indexOf('\n')
  const [signature, json] = [sealed.slice(0, end), sealed.slice(end + 1)]
  const expected = Buffer.from(signatureOf(json, adminToken))
  const given = Buffer.from(signature)
  if (given.length !== expected.length || !timingSafeEqual(given, expected)) return null
  const record = decodeJsonObject(new TextEncoder().encode(json))
  if (record?.name !== name) return null
  const secrets = decrypt(`${record.secrets}`, keyOf(name), adminToken)
  return secrets === undefined ? null : ({ ...record, secrets } as unknown as FunctionRecord)
}

export function textOf(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes)
}

function signatureOf(json: string, adminToken: string): string {
  return createHmac('sha256', adminToken).update('raft-p2p function\n').update(json).digest('hex')
}
