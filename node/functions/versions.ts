/** The versions of a function in the key-value store, as an administrator reads and adds them. */
import type { Access } from './access.ts'
import {
  FUNCTIONS_PREFIX,
  type FunctionRecord,
  keyOf,
  keyOfVersion,
  nameIn,
  openRecord,
  sealRecord,
  textOf,
} from './record.ts'

/** Without `codeOf` the code is new. */
export type Draft = Omit<FunctionRecord, 'name' | 'version' | 'deployedAt' | 'codeOf'> & {
  readonly codeOf?: number
}

const VERSIONS_KEPT = 5

/** Calls `change` again when another client has added a version in the meantime. */
export async function addVersion(
  access: Access,
  name: string,
  change: (present: FunctionRecord | null) => Draft | Promise<Draft>,
): Promise<FunctionRecord> {
  const { client, adminToken } = access
  for (;;) {
    const item = await client.getItem(keyOf(name))
    const present = item && openRecord(name, textOf(item.value), adminToken)
    const kept = await keptVersions(access, name)
    const version = Math.max(present?.version ?? 0, kept[0] ?? 0) + 1
    const deployedAt = new Date().toISOString()
    const record = { codeOf: version, ...(await change(present)), name, version, deployedAt }
    const expected = item && { revision: item.revision }
    const { succeeded } = await client.cas(keyOf(name), expected, sealRecord(record, adminToken))
    if (!succeeded) continue
    if (record.codeOf !== version) return record
    // A rollback must not bring back a secret that was replaced.
    const bare = sealRecord({ ...record, settings: {}, secrets: {} }, adminToken)
    await client.put(keyOfVersion(name, version), bare)
    for (const old of kept.slice(VERSIONS_KEPT - 1)) await client.delete(keyOfVersion(name, old))
    return record
  }
}

/** The newest signed code before version `codeOf`. A rollback would sign any other code too. */
export async function earlierCode(
  access: Access,
  name: string,
  codeOf: number,
): Promise<FunctionRecord | null> {
  for (const version of await keptVersions(access, name)) {
    if (version >= codeOf) continue
    const record = await recordAt(access, name, keyOfVersion(name, version))
    if (record?.codeOf === version) return record
  }
  return null
}

/** Null also for a record that no administrator has signed. */
export async function recordAt(
  { client, adminToken }: Access,
  name: string,
  key = keyOf(name),
): Promise<FunctionRecord | null> {
  const sealed = await client.get(key)
  return sealed === null ? null : openRecord(name, sealed, adminToken)
}

export async function functionNames(access: Access): Promise<string[]> {
  return (await keysWith(access, FUNCTIONS_PREFIX)).flatMap((key) => nameIn(key) ?? [])
}

/** The newest first. */
async function keptVersions(access: Access, name: string): Promise<number[]> {
  const prefix = keyOfVersion(name, 0).slice(0, -1)
  const versions = (await keysWith(access, prefix)).map((key) => Number(key.slice(prefix.length)))
  return versions.filter(Number.isSafeInteger).sort((a, b) => b - a)
}

async function keysWith({ client }: Access, prefix: string): Promise<string[]> {
  const keys: string[] = []
  for await (const { key } of client.list(prefix, { keysOnly: true })) keys.push(key)
  return keys
}
