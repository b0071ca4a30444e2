/** The memory of machines and cgroups, from made-up files of /proc and /sys. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { availableMemory, machineMemory } from '../../../base/machine-memory.ts'

const HOST = {
  '/proc/meminfo': 'MemTotal:  1000 kB\nMemAvailable:  900 kB\nSwapTotal: 2 kB\nSwapFree: 1 kB\n',
}
const V2 = {
  '/proc/self/cgroup': '0::/slice/unit\n',
  '/proc/self/mountinfo': '30 24 0:26 / /cg rw shared:4 - cgroup2 cgroup2 rw\n',
  '/cg/slice/unit/memory.max': 'max\n',
}
const V1 = {
  '/proc/self/cgroup': '5:cpu:/\n4:memory:/docker/id\n0::/\n',
  '/proc/self/mountinfo': `40 36 0:36 /docker/id /m rw - cgroup cgroup rw,memory\n${V2['/proc/self/mountinfo']}`,
  '/m/memory.limit_in_bytes': '9223372036854771712\n',
}

// biome-ignore format: a table
const TABLE: Record<string, [files: object, bytes: number, swap: number, available: number]> = {
  'no cgroup': [{}, 1_024_000, 2048, 901 * 1024],
  'v1 without a limit': [V1, 1_024_000, 2048, 901 * 1024],
  'v2, limited by a parent': [{ ...V2, '/cg/slice/memory.max': '500\n', '/cg/slice/memory.swap.max': '0\n',
    '/cg/slice/memory.stat': 'anon 200\nfile 300\n' }, 500, 0, 300],
  'v2, throttled in a container': [{ ...V2, '/proc/self/cgroup': '0::/\n', '/cg/memory.high': '400\n' }, 400, 2048, 1424],
  'v1 in a container': [{ ...V1, '/m/memory.limit_in_bytes': '500\n', '/m/memory.memsw.limit_in_bytes': '600\n',
    '/m/memory.stat': 'total_rss 50\n' }, 500, 100, 550],
  'v1, limited by a hidden parent': [{ ...V1, '/m/memory.stat': 'hierarchical_memory_limit 300\n' }, 300, 2048, 1324],
}

for (const [name, [given, bytes, swapBytes, available]] of Object.entries(TABLE)) {
  test(name, () => {
    const files: Record<string, string> = { ...HOST, ...given }
    const read = (path: string): string => files[path] ?? ''
    assert.equal(machineMemory(read), { bytes, swapBytes })
    assert.is(availableMemory(read), available)
  })
}

test.run()
