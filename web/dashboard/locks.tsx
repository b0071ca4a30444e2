/** Locks, semaphores and elections with their queues (client/coordination/locks.ts), and the leases. */
import type { KvItem } from '../../client/client.ts'
import { decodeJsonObject } from '../../protocol/json.ts'
import { bytesOf, textOf } from '../../protocol/kv/transaction.ts'
import { Card, Command, numberText, Problem, Table } from './elements.tsx'
import { type Store, useReading } from './hooks.ts'
import { labelOf, previewOf } from './values.ts'

const LIMIT = 1000

export function Locks({ store }: { store: Store }) {
  const { value, problem } = useReading(store, (options) =>
    store.client.leases({ ...options, limit: LIMIT }),
  )
  const rows = value?.leases.map(({ lease, ttlMs, remainingMs, keys }) => [
    lease,
    numberText(remainingMs / 1000, 's'),
    numberText(ttlMs / 1000, 's'),
    keys,
  ])
  return (
    <>
      <Claims store={store} kind="lock" title="Locks" example="raft-p2p lock backup -- sleep 60" />
      <Claims store={store} kind="election" title="Elections" example="raft-p2p elect billing me" />
      <Card title="Leases" aside={value?.more && `only the first ${numberText(LIMIT)}`}>
        <Problem text={problem} />
        <Table heads={['Lease', 'Ends in', 'Granted for', 'Keys']} rows={rows} empty="None." />
      </Card>
    </>
  )
}

function Claims(props: {
  store: Store
  kind: 'lock' | 'election'
  title: string
  example: string
}) {
  const { store, kind } = props
  const { value, problem } = useReading(store, (options) =>
    store.client.listBytes(`${kind}/`, { ...options, limit: LIMIT }),
  )
  const queues = [...queuesOf(value?.items ?? [])]
  const rows = queues.flatMap(([name, claims], at) =>
    claims.map((claim, position) => {
      const note = kind === 'lock' ? decodeJsonObject(claim.value) : null
      const places = typeof note?.places === 'number' ? note.places : 1
      const caller = typeof note?.caller === 'string' ? note.caller : '–'
      // The page may end within the last queue, before its oldest claim.
      const isCut = value?.more === true && at === queues.length - 1
      const state = isCut ? 'unknown' : position < places ? 'holds' : 'waits'
      return [
        <code key="name">{nameOf(name)}</code>,
        <span key="state" class={state === 'holds' ? 'tag good' : 'tag muted'}>
          {state}
        </span>,
        previewOf(kind === 'lock' ? bytesOf(caller) : claim.value),
        claim.createRevision,
        claim.lease,
      ]
    }),
  )
  return (
    <Card title={props.title} aside={value?.more && `only the first ${rows.length} claims`}>
      <Problem text={problem} />
      <Table
        heads={['Name', 'State', kind === 'lock' ? 'Caller' : 'Value', 'Fencing token', 'Lease']}
        rows={value && rows}
        empty={
          <>
            None. Try <Command text={props.example} />
          </>
        }
      />
    </Card>
  )
}

/** By the name in their keys, the oldest claim first. */
function queuesOf(claims: readonly KvItem[]): Map<string, KvItem[]> {
  const queues = new Map<string, KvItem[]>()
  for (const claim of claims) {
    const [, name = '', lease] = textOf(claim.key).split('/')
    if (lease !== undefined) queues.set(name, [...(queues.get(name) ?? []), claim])
  }
  for (const queue of queues.values()) queue.sort((a, b) => a.createRevision - b.createRevision)
  return queues
}

function nameOf(encoded: string): string {
  try {
    return labelOf(bytesOf(decodeURIComponent(encoded)))
  } catch {
    // A client has put this key by hand.
    return labelOf(bytesOf(encoded))
  }
}
