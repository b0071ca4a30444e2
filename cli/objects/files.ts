/** `files ls` and `files rm`. */

import { PlannedVersions } from '../../backup/undo/planned.ts'
import { messageIn } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { callAdmin } from '../../client/admin/call.ts'
import type { Client } from '../../client/client.ts'
import { repeatedly, versionOf } from '../../client/files/requests.ts'
import { sizeText } from '../../diagnosis/finding.ts'
import { counted } from '../../diagnosis/objects.ts'
import { appWarningOf, mayBeOfApp } from '../../protocol/app-storage.ts'
import type { FileInfo } from '../../protocol/objects.ts'
import { VOLUME_BUCKET_PREFIX } from '../../protocol/volumes.ts'
import {
  CommandError,
  EXIT,
  markDone,
  type Run,
  report,
  switchFlag,
  UsageError,
  warn,
} from '../command.ts'
import { suggestingStale } from '../connect/stale-hint.ts'
import { isAsked, mayProceed, type Plan, reportsDryRun } from '../output/confirm.ts'
import { withProgress } from '../output/progress.ts'
import { DeleteGuard, type Deletion } from '../undo/before-delete.ts'
import { list, timeText } from './bucket.ts'
import type { ObjectPath } from './paths.ts'
import { isFolder, objectOf, pathOf, pathText } from './paths.ts'
import { ask, pagesOf, withFiles } from './requests.ts'

const RECURSIVE = 'Remove all objects of a bucket or folder with --recursive'

export const ls: Run = suggestingStale(async (invocation) => {
  const isRecursive = switchFlag(invocation, 'recursive')
  if (invocation.args.length === 0) {
    if (isRecursive) throw new UsageError('files ls --recursive needs a bucket')
    return list(invocation)
  }
  const path = pathOf(invocation.args[0])
  return withFiles(invocation, 'read', async (client, view) => {
    const all = { bucket: path.bucket, files: [] as FileInfo[], prefixes: [] as string[] }
    let count = 0
    for await (const { files, prefixes, stale } of pagesOf(client, path, isRecursive ? '' : '/')) {
      if (stale) Object.assign(all, { stale })
      count += files.length + prefixes.length
      if (view.json) {
        all.files.push(...files)
        all.prefixes.push(...prefixes)
        continue
      }
      // The columns have fixed widths, so that each page can be printed as it arrives.
      const rows = [
        ...prefixes.map((key) => ({ key, time: '', size: 'folder', isPublic: false })),
        ...files.map(({ key, size, modifiedMs, isPublic }) => ({
          key,
          isPublic,
          time: timeText(modifiedMs),
          size: sizeText(size),
        })),
      ].sort((a, b) => Buffer.compare(Buffer.from(a.key), Buffer.from(b.key)))
      await view.print(
        rows
          .map(
            ({ key, time, size, isPublic }) =>
              `${time.padEnd(20)}  ${size.padStart(8)}  ${escapeControls(key)}${isPublic ? '  (public)' : ''}\n`,
          )
          .join(''),
      )
    }
    if (count === 0 && !view.json) view.remark(`There are no objects at ${pathText(path)}`)
    return report(invocation, all, [])
  })
})

export const rm: Run = async (invocation) => {
  if (switchFlag(invocation, 'recursive')) return removeFolder(invocation)
  const path = objectOf(invocation.args[0], RECURSIVE)
  return withFiles(
    invocation,
    'write',
    async (client) => {
      // Check that the object exists. Removing an absent key succeeds, which would hide a typo.
      await ask(client, 'files.where', path).catch((error) => {
        if (error?.code !== 'not-found' || !isFolder(path)) throw error
        throw new CommandError(error.code, messageIn(error), RECURSIVE)
      })
      const value = { ...path, removed: 1 }
      const ofApp = await appWarningAt(client, path)
      if (reportsDryRun(invocation, { what: [`This removes ${pathText(path)}`, ...ofApp], value }))
        return EXIT.ok
      for (const line of ofApp) warn(invocation.io, line)
      await callAdmin(client, 'files.remove', { bucket: path.bucket, keys: [path.key] })
      return report(invocation, value, [`Removed ${pathText(path)}`])
    },
    mayBeOfApp(path.bucket),
  )
}

const removeFolder: Run = async (invocation) => {
  const path = pathOf(invocation.args[0])
  // Require the slash, because the prefix `photos` would also match `photos-2019/`.
  if (!isFolder(path)) {
    throw new UsageError(
      `--recursive takes BUCKET or BUCKET/FOLDER/, but ${pathText(path)} does not end with /`,
    )
  }
  const isPlanned = isAsked(invocation) || switchFlag(invocation, 'dry-run')
  let planned = isPlanned ? new PlannedVersions() : null
  const [guard, plan] = await withFiles(invocation, 'write', async (client, view) => {
    const ofApp = await appWarningAt(client, path)
    const deletion = await deletionAt(client, path, ofApp.length > 0)
    const guard = new DeleteGuard(deletion, switchFlag(invocation, 'without-point'))
    if (planned === null) {
      for (const line of ofApp) warn(invocation.io, line)
      // The restore point holds what is listed before it, but perhaps not a later upload.
      if (await guard.expectsPoint(client, view)) {
        planned = new PlannedVersions()
        await planRemoval(client, path, planned)
      }
      return [guard, null] as const
    }
    const { what, ...rest } = await planRemoval(client, path, planned)
    const notes = planned.size === 0 ? [] : [...ofApp, await guard.preview(client, view)]
    return [guard, { ...rest, what: [...what, ...notes] }] as const
  })
  if (plan && !(await mayProceed(invocation, plan))) return EXIT.ok
  const outcome = planned ?? new PlannedVersions()
  let removed = 0
  await withFiles(
    invocation,
    'write',
    async (client, view) => {
      const first = await pagesOf(client, path, '/').next()
      if (!first.value?.files.length && !first.value?.prefixes.length) return
      const removeAll = (): Promise<void> =>
        withProgress(
          invocation,
          { label: 'removing', unit: 'files', total: null },
          async (advance) => {
            for await (const page of pagesOf(client, path, '', true)) {
              const files = page.files.filter(
                (one) => planned?.admits(one.key, versionOf(one)) ?? true,
              )
              if (files.length === 0) continue
              // Send the versions even without a plan, so that a repeated or delayed request cannot
              // remove a newer upload.
              const keys = files.map(({ key }) => key)
              const versions = files.map(versionOf)
              const request = { bucket: path.bucket, keys, versions }
              const kept =
                (await repeatedly(() => callAdmin(client, 'files.remove', request), {})) ?? []
              for (const key of kept) outcome.keep(key)
              removed += files.length - kept.length
              advance(files.length)
            }
          },
        ).catch((error) => {
          if (removed > 0) markDone(invocation, `${removed} objects were removed`)
          throw error
        })
      return guard.run(client, view, removeAll)
    },
    mayBeOfApp(path.bucket),
  )
  return report(invocation, { bucket: path.bucket, prefix: path.key, removed, ...outcome.json }, [
    `Removed ${counted(removed, 'object')} from ${pathText(path)}`,
    ...outcome.lines,
  ])
}

async function appWarningAt(client: Client, path: ObjectPath): Promise<string[]> {
  if (!mayBeOfApp(path.bucket)) return []
  const { bucket, key } = path
  const info = (await ask(client, 'buckets.list', {})).find(({ name }) => name === bucket)
  const warning = info && appWarningOf(info, key)
  return warning ? [warning] : []
}

/**
 * Describes what is deleted, for the hint on how to undo it. If the bucket holds the state of a
 * deployed app, that can only be restored as a whole, by `undo app`.
 */
async function deletionAt(client: Client, path: ObjectPath, isOfApp: boolean): Promise<Deletion> {
  const files = { kind: 'files', name: `${path.bucket}/${path.key}` } as const
  if (!isOfApp) return files
  if (path.bucket.startsWith(VOLUME_BUCKET_PREFIX))
    return { kind: 'volume', name: path.bucket.slice(VOLUME_BUCKET_PREFIX.length) }
  const { bucketOf } = await import('../../functions/workerd/account.ts')
  const { functionNames } = await import('../../functions/store/versions.ts')
  // Ignore a failure. A user with a grant on the bucket may lack the right to list apps.
  const names = await functionNames({ client }).catch(() => [])
  const name = names.find((one) => bucketOf(one) === path.bucket)
  return name === undefined ? files : { kind: 'app', name }
}

async function planRemoval(
  client: Client,
  path: ObjectPath,
  planned: PlannedVersions,
): Promise<Plan> {
  let removed = 0
  let bytes = 0
  for await (const { files } of pagesOf(client, path, '', true)) {
    removed += files.length
    for (const file of files) {
      bytes += file.size
      planned.set(file.key, versionOf(file))
    }
  }
  const what = [
    `This removes ${counted(removed, 'object')} with ${sizeText(bytes)} from ${pathText(path)}`,
  ]
  return { what, value: { bucket: path.bucket, prefix: path.key, removed, bytes } }
}
