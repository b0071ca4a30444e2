/**
 * `files where` and `files check`: which members hold the chunks of objects, according to the
 * catalog.
 */

import { advice, onCluster } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { callAdmin } from '../../client/admin/call.ts'
import { sizeText } from '../../diagnosis/finding.ts'
import { counted, SALVAGE_FILES } from '../../diagnosis/objects.ts'
import type { FileRequests } from '../../protocol/admin/table.ts'
import type { DamagedFile } from '../../protocol/objects.ts'
import type { MemberStatus } from '../../protocol/status.ts'
import { EXIT, type Run, report, switchFlag } from '../command.ts'
import { withProgress } from '../output/progress.ts'
import { alignedLines } from '../output/tables.ts'
import { bucketOf, objectOf, pathText } from './paths.ts'
import { ask, withFiles } from './requests.ts'

export const where: Run = async (invocation) => {
  const path = objectOf(invocation.args[0])
  return withFiles(invocation, 'read', async (client) => {
    const found = await ask(client, 'files.where', path)
    const { members } = await client.status()
    const holders = members
      .filter(({ memberId }) => found.isInline || chunksOn(found, memberId) > 0)
      .map(({ memberId, name, link }) => ({
        memberId,
        name,
        isReachable: link !== 'down',
        chunks: chunksOn(found, memberId),
      }))
    const chunks = found.copies.reduce((sum, set) => sum + set.chunks, 0)
    const reachable = holders.filter((one) => one.isReachable).map((one) => one.memberId)
    const fewestCopies = found.copies.reduce(
      (fewest, set) =>
        Math.min(fewest, set.holders.filter((one) => reachable.includes(one)).length),
      reachable.length,
    )
    const head = `${pathText(path)}: ${sizeText(found.size)}`
    const rows = holders.map((one) => [
      escapeControls(one.name),
      `${one.chunks}`,
      one.isReachable ? 'reachable' : 'out of reach',
    ])
    return report(
      invocation,
      { ...path, ...found, chunks, fewestCopies, members: holders },
      chunks === 0
        ? [`${head}, in the replicated state of every member`]
        : [
            `${head} in ${counted(chunks, 'chunk')}; reachable copies of each: at least ${fewestCopies}`,
            ...alignedLines(['MEMBER', 'CHUNKS', 'STATE'], rows),
          ],
    )
  })
}

export const check: Run = async (invocation) => {
  const named = invocation.args.length === 0 ? null : bucketOf(invocation.args[0])
  const listsSingle = switchFlag(invocation, 'one-copy')
  return withFiles(invocation, 'admin', async (client) => {
    const buckets = named
      ? [named]
      : (await ask(client, 'buckets.list', {})).map(({ name }) => name)
    const damaged: DamagedFile[] = []
    const single: DamagedFile[] = []
    let checked = 0
    const task = { label: 'checking', unit: 'files', total: null } as const
    await withProgress(invocation, task, async (advance) => {
      for (const bucket of buckets) {
        for (let after: string | null = ''; after !== null;) {
          const page: FileRequests['check'][1] = await callAdmin(client, 'files.check', {
            bucket,
            after,
            listsSingle,
          })
          single.push(...(page.single ?? []))
          damaged.push(...page.damaged)
          checked += page.checked
          advance(page.checked)
          after = page.next
        }
      }
    })
    const summary = `Checked ${counted(checked, 'object')}`
    const { members } = await client.status()
    const heldBy = ({ holders }: DamagedFile): string =>
      holders.map((holder) => nameOf(members, holder)).join(', ') || 'no member'
    const result = { checked, damaged, ...(listsSingle && { oneCopy: single }) }
    const ofSingle =
      single.length === 0
        ? []
        : alignedLines(
            ['HELD BY', 'OBJECT'],
            single.map((one) => [heldBy(one), pathText(one)]),
          )
    if (listsSingle)
      ofSingle.push(`${counted(single.length, 'object has', 'objects have')} only one copy.`)
    if (damaged.length === 0)
      return report(invocation, result, [...ofSingle, `${summary}: no chunk is missing.`])
    const rows = damaged.map((one) => [`${one.missingChunks}`, heldBy(one), pathText(one)])
    report(invocation, result, [
      ...ofSingle,
      ...alignedLines(['MISSING CHUNKS', 'HELD BY', 'OBJECT'], rows),
      advice`${summary}: ${damaged.length} cannot be read. Start the machines that have their chunks. If none has, \`${onCluster('status')}\` shows how to get them back, and \`${SALVAGE_FILES}\` offers earlier versions.`,
    ])
    return EXIT.error
  })
}

function chunksOn({ copies }: FileRequests['where'][1], member: number): number {
  return copies.reduce(
    (sum, { holders, chunks }) => sum + (holders.includes(member) ? chunks : 0),
    0,
  )
}

function nameOf(members: readonly MemberStatus[], id: number): string {
  return escapeControls(members.find(({ memberId }) => memberId === id)?.name ?? `member ${id}`)
}
