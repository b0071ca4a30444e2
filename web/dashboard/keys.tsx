/** The keys as a tree, with a slash between folders. Only open folders are read. */
import { useState } from 'preact/hooks'
import { compareBytes } from '../../protocol/bytes.ts'
import { toBytes } from '../../protocol/kv/transaction.ts'
import { Card, Problem } from './elements.tsx'
import { type Store, useReading } from './hooks.ts'
import { KeyPanel } from './key-panel.tsx'
import { readLevel } from './key-reads.ts'
import { labelOf } from './values.ts'

const BRANCHES_STEP = 100

interface Tree {
  readonly store: Store
  readonly selected: Uint8Array | null
  readonly select: (key: Uint8Array) => void
  /** Counts the writes of this view. The tree is read again after each. */
  readonly writes: number
}

export function Keys({ store }: { store: Store }) {
  const [prefix, setPrefix] = useState('')
  const [selected, select] = useState<Uint8Array | null>(null)
  const [writes, setWrites] = useState(0)
  const open = (event: Event): void => {
    event.preventDefault()
    select(toBytes(prefix))
  }
  return (
    <div class="columns keys">
      <Card title="Keys">
        <form class="row" onSubmit={open}>
          <input
            class="grow"
            type="search"
            aria-label="Prefix or key"
            placeholder="Prefix or key"
            required
            value={prefix}
            onInput={(event) => setPrefix(event.currentTarget.value)}
          />
          <button type="submit">{store.role === 'read' ? 'Open' : 'Open or create'}</button>
        </form>
        <div class="tree">
          <Level
            key={prefix}
            tree={{ store, selected, select, writes }}
            prefix={toBytes(prefix)}
            isTop
          />
        </div>
      </Card>
      {selected === null ? (
        <p class="card muted">Choose a key to see its value and its history.</p>
      ) : (
        <KeyPanel
          key={String(selected)}
          store={store}
          name={selected}
          onWrite={() => setWrites((count) => count + 1)}
        />
      )}
    </div>
  )
}

function Level({ tree, prefix, isTop }: { tree: Tree; prefix: Uint8Array; isTop?: boolean }) {
  const { store, selected } = tree
  const [limit, setLimit] = useState(BRANCHES_STEP)
  const { value, problem } = useReading(
    store,
    (options) => readLevel(store.client, prefix, { ...options, limit }),
    [limit, tree.writes],
  )
  return (
    <>
      <Problem text={problem} />
      {value?.branches.length === 0 && <p class="muted">No keys here.</p>}
      <ul>
        {value?.branches.map(({ path, isFolder }) => {
          const label = labelOf(path.subarray(isTop ? 0 : prefix.length)) || labelOf(path)
          const isSelected = selected !== null && compareBytes(selected, path) === 0
          return (
            <li key={String(path)}>
              {isFolder ? (
                <Folder {...{ tree, path, label }} />
              ) : (
                <button type="button" aria-current={isSelected} onClick={() => tree.select(path)}>
                  {label}
                </button>
              )}
            </li>
          )
        })}
      </ul>
      {value?.more && (
        <button type="button" class="muted" onClick={() => setLimit(limit + BRANCHES_STEP)}>
          Show more
        </button>
      )}
    </>
  )
}

function Folder({ tree, path, label }: { tree: Tree; path: Uint8Array; label: string }) {
  const [isOpen, setOpen] = useState(false)
  return (
    <>
      <button type="button" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        {label}
      </button>
      {isOpen && <Level tree={tree} prefix={path} />}
    </>
  )
}
