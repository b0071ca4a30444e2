/** Browses the folders of one bucket, a page at a time. */
import { useState } from 'preact/hooks'
import { askFiles } from '../../client/file-requests.ts'
import { shellWord, sizeText } from '../../diagnosis/diagnosis.ts'
import { Card, Command, Problem, Table, timeText } from './elements.tsx'
import { type Store, useReading } from './hooks.ts'

export function BucketFiles({ store, bucket }: { store: Store; bucket: string }) {
  const [place, setPlace] = useState({ prefix: '', after: '' })
  const { prefix } = place
  const { value, problem } = useReading(
    store,
    async ({ signal }) => ({
      place,
      ...(
        await askFiles(
          store.client,
          'list',
          { bucket, delimiter: '/', ...place },
          { ...(signal && { signal }) },
        )
      ).head,
    }),
    [place],
  )
  const page = value?.place === place ? value : undefined
  const link = (label: string, prefix: string, after = '') => (
    <button key={prefix} type="button" onClick={() => setPlace({ prefix, after })}>
      {label}
    </button>
  )
  const rows = page && [
    ...page.prefixes.map((folder) => [link(folder.slice(prefix.length), folder), '', '', '']),
    ...page.files.map(({ key, size, modifiedMs, isPublic }) => [
      key.slice(prefix.length),
      sizeText(size),
      timeText(modifiedMs),
      isPublic ? 'public' : 'private',
    ]),
  ]
  const folders = prefix.match(/[^/]*\//g) ?? []
  return (
    <Card title={`Files of ${bucket}`}>
      <div class="row">
        {[`${bucket}/`, ...folders].map((label, at) => link(label, folders.slice(0, at).join('')))}
      </div>
      <Problem text={problem} />
      <Table
        heads={['Name', 'Size', 'Modified', 'Reads']}
        rows={rows}
        empty="This folder is empty."
      />
      {page?.next && <div class="row">{link('Next page', prefix, page.next)}</div>}
      <p class="muted">
        Download one with{' '}
        <Command text={`raft-p2p files get ${shellWord(`${bucket}/${prefix}NAME`, '<path>')}`} />
      </p>
    </Card>
  )
}
