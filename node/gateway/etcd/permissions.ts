/**
 * Converts the permissions of etcd's roles to grants, for the Auth service and for
 * `snapshot from-etcd`.
 */
import type { Grant } from '../../../protocol/users.ts'
import { type Bytes, fieldBytes } from './schema.ts'

/** A grant's `access`, indexed by etcd's `permType`. */
export const ACCESS = ['read', 'write', 'readwrite'] as const

export function keysOfPermission({
  key,
  rangeEnd,
}: Readonly<Record<'key' | 'rangeEnd', Bytes>>): Omit<Grant, 'access'> {
  const packed = (bytes: Bytes): string => Buffer.from(fieldBytes(bytes)).toString('latin1')
  return { kind: 'range', key: packed(key), end: packed(rangeEnd) }
}
