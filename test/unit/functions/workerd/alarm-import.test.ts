import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  AlarmImport,
  type AlarmImportParts,
} from '../../../../functions/workerd/cluster/alarm-import.ts'
import { ALARM_FILES_PREFIX } from '../../../../protocol/alarm-index.ts'
import { decodeMessage, encodeMessage } from '../../../../protocol/objects.ts'

test('an object that cannot be read holds up the import of no other alarm', async () => {
  const [damaged = '', healthy = ''] = ['1', '2'].map((digit) => digit.repeat(64))
  const keys = [damaged, healthy].map((id, at) => `${ALARM_FILES_PREFIX}n${at}/bff/C/${id}/x`)
  const removed = Promise.withResolvers<string[]>()
  const admin = async (_: string, request: Uint8Array) => {
    const head = decodeMessage(request).head as Record<string, never>
    if (head.type === 'remove') removed.resolve(head.keys ?? [])
    const found = keys.filter((key) => key.startsWith(`${head.prefix}`))
    const files = head.delimiter ? [] : found.map((key) => ({ key, size: 0 }))
    const prefixes = head.delimiter ? found.map((key) => key.split('bff')[0]) : []
    return encodeMessage({ files, prefixes, next: null })
  }
  const lines: string[] = []
  const ended = new AbortController()
  const running = new AlarmImport({
    end: ended.signal,
    admin: () => ({ admin }),
    membership: { instance: { name: 'app' }, steadyInstances: 'one' },
    child: { ask: async () => 'true' },
    log: (line: string) => lines.push(line),
    alarms: {
      indexed: async () => new Map(),
      dueMsOf: async (folder: string) =>
        folder.includes(damaged) ? Promise.reject(new Error('a chunk is lost')) : Infinity,
    },
  } as unknown as AlarmImportParts).run()
  const timer = setTimeout(() => removed.resolve([]), 20_000)
  assert.equal(await removed.promise, [keys[1]])
  clearTimeout(timer)
  ended.abort()
  await running
  assert.equal(lines, ['a stored alarm waits, because its object cannot be read: a chunk is lost'])
})

test.run()
