/** Mutants of pack files. objects/pack-world.ts finds them. */
import type { PlantedBug } from './planted-bugs.ts'

const READER = 'objects/packs/pack-reader.ts'
const WRITER = 'objects/packs/pack-writer.ts'

export const PACK_BUGS: readonly PlantedBug[] = [
  {
    name: 'packs: a record is acknowledged before its sync',
    file: WRITER,
    find: 'if (fits) await this.#edit(pack, { writes: [{ at, pieces }], claim })',
    replace: 'if (fits) this.#edit(pack, { writes: [{ at, pieces }], claim }).catch(() => {})',
    seed: 1,
  },
  {
    name: 'packs: a record is given up before its replacement is synced',
    file: WRITER,
    find: '      end = blocksOf(entry).end\n',
    replace: '      end = blocksOf(entry).end\n      if (!from) table.delete(name)\n',
    seed: 3,
  },
  {
    name: 'packs: the open pack is cut and indexed',
    file: WRITER,
    find: 'if (pack.isDoubted || this.isOpen(pack))',
    replace: 'if (pack.isDoubted)',
    seed: 1,
  },
  {
    name: 'packs: deleted records are not erased',
    file: WRITER,
    find: 'unerased.filter(({ start }) => start < end)',
    replace: '[]',
    seed: 1,
  },
  {
    name: 'packs: the index is written before the erasure',
    file: WRITER,
    find: '      const { places } = pack\n',
    replace:
      '      const { places } = pack\n      await this.#edit(pack, { writes: [{ at: 0, pieces: [encodeIndex(pack.id, places)] }] })\n',
    seed: 1,
  },
  {
    name: 'packs: a scan ends at the first bad block',
    file: 'objects/packs/format.ts',
    find: 'record === null ? 1 :',
    replace: 'record === null ? BLOCKS_MAX :',
    seed: 1,
  },
  {
    name: 'packs: a damaged header or index is believed',
    file: 'objects/packs/format.ts',
    find: 'bytes.readUInt32BE(4) === checkOf(pack, bytes)',
    replace: 'true',
    seed: 3,
  },
  {
    name: 'packs: the records of a killed process count without a sync',
    file: READER,
    find: 'await this.#disk.edit(this.pathOf(pack), { writes: [] }).catch(nullIfLocal)',
    replace: 'true',
    seed: 2,
  },
  {
    name: 'packs: of two records the first is kept, whole or not',
    file: READER,
    find: 'ranks[1] > ranks[0]',
    replace: 'false',
    seed: 1,
  },
  {
    name: 'packs: an unreadable block counts as free',
    file: READER,
    find: '      pack.isDoubted = true\n      const isSector',
    replace: '      const isSector',
    seed: 4,
  },
  {
    name: 'packs: the remains of a torn erasure stay',
    file: READER,
    find: 'pack.unerased.push(...debris)',
    replace: 'void debris',
    seed: 1,
  },
  {
    name: 'packs: a read does not follow its record',
    file: READER,
    find: '!this.table.isCurrent(place)',
    replace: 'false',
    seed: 3,
  },
].map((one) => ({ ...one, breaks: 'docs/internals/packs.md', isForPacks: true }))
