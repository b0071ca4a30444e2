/**
 * The panel of one key: its value and its history. Each write is conditional on the revision that
 * the user saw, so the page never overwrites another client's change.
 */
import { useMemo, useState } from 'preact/hooks'
import type { Client, KvItem, Step } from '../../client/client.ts'
import { sizeText } from '../../diagnosis/diagnosis.ts'
import { Card, Confirmation, Problem, Table } from './elements.tsx'
import { CHANGES_MAX, problemOf, type Store, useChanges, useReading } from './hooks.ts'
import { historyOf } from './key-reads.ts'
import { bestFormat, FORMATS, type Format, formatValue, labelOf, parseValue } from './values.ts'
import { ChangedValue } from './watch.tsx'

const EMPTY = new Uint8Array(0)
const CONFLICT = 'Another client has changed this key first. Discard your edit to see its value.'

/**
 * `base` is the item that the user saw, or null when the key was absent. A null `value` deletes the
 * key.
 */
type Write = (base: KvItem | null, value: Uint8Array | null) => void

interface Draft {
  readonly base: KvItem | null
  readonly format: Format
  readonly text: string
}

export function KeyPanel(props: { store: Store; name: Uint8Array; onWrite: () => void }) {
  const { store, name: key } = props
  const [draft, setDraft] = useState<Draft | null>(null)
  const [outcome, setOutcome] = useState<{ done?: string; problem?: string; isPending?: true }>({})
  const reading = useReading(store, (options) => store.client.getItem(key, options), [
    outcome.done,
    outcome.problem,
  ])
  const item = reading.value
  const write: Write = async (base, value) => {
    const step: Step =
      value === null
        ? ['delete', key]
        : ['put', key, value, { lease: base?.lease || undefined, mediaType: base?.mediaType }]
    setOutcome({ isPending: true })
    try {
      const { succeeded, revision } = await store.client.txn({
        if: [[key, 'revision', '=', base?.revision ?? 0]],
        do: [step],
      })
      if (!succeeded) return setOutcome({ problem: CONFLICT })
      setOutcome({ done: `${value === null ? 'Deleted' : 'Saved'} at revision ${revision}.` })
      setDraft(null)
      props.onWrite()
    } catch (error) {
      setOutcome({ problem: problemOf(error) })
    }
  }
  const edit = (next: Draft | null): void => {
    setDraft(next)
    setOutcome({})
  }
  const isLocked = store.role === 'read' || outcome.isPending === true
  return (
    <div class="stack">
      <Card title={labelOf(key)} aside={item === undefined ? 'reading…' : factsOf(item)}>
        {item !== undefined && <Editor {...{ item, draft, edit, write, isLocked }} />}
        <Problem text={outcome.problem ?? reading.problem} />
        <p class="good" role="status">
          {outcome.done}
        </p>
        {store.role === 'read' && <p class="muted">A read token cannot change keys.</p>}
      </Card>
      {item !== undefined && <History client={store.client} name={key} item={item} />}
    </div>
  )
}

function factsOf(item: KvItem | null): string {
  if (item === null) return 'this key does not exist'
  const { value, revision, version, lease, mediaType } = item
  const facts = [sizeText(value.length), `revision ${revision}`, `version ${version}`]
  return [...facts, lease !== 0 && `lease ${lease}`, mediaType].filter(Boolean).join(' · ')
}

function Editor({
  item,
  draft,
  edit,
  write,
  isLocked,
}: {
  item: KvItem | null
  draft: Draft | null
  edit: (draft: Draft | null) => void
  write: Write
  isLocked: boolean
}) {
  const [chosen, setChosen] = useState<Format | null>(null)
  const { bytes, texts, best } = useMemo(() => {
    const bytes = draft === null ? (item?.value ?? EMPTY) : parseValue(draft.text, draft.format)
    const texts = new Map(FORMATS.map((one) => [one, bytes && formatValue(bytes, one)]))
    return { bytes, texts, best: bestFormat(bytes ?? EMPTY) }
  }, [draft, item?.revision])
  const format = draft?.format ?? (chosen !== null && texts.get(chosen) !== null ? chosen : best)
  const base = draft === null ? item : draft.base
  const choose = (next: Format): void => {
    setChosen(next)
    if (draft !== null && next !== format) edit({ base, format: next, text: texts.get(next) ?? '' })
  }
  const canSave = !isLocked && bytes !== null && (draft !== null || item === null)
  return (
    <>
      <div class="actions">
        {FORMATS.map((one) => (
          <button
            key={one}
            type="button"
            aria-pressed={one === format}
            disabled={one !== format && texts.get(one) === null}
            onClick={() => choose(one)}
          >
            {one}
          </button>
        ))}
      </div>
      <textarea
        aria-label="Value"
        rows={10}
        spellcheck={false}
        readOnly={isLocked}
        value={draft?.text ?? texts.get(format) ?? ''}
        onInput={(event) => edit({ base, format, text: event.currentTarget.value })}
      />
      <div class="actions">
        <button
          type="button"
          class="primary"
          disabled={!canSave}
          onClick={() => bytes && write(base, bytes)}
        >
          Save
        </button>
        <button type="button" disabled={draft === null} onClick={() => edit(null)}>
          Discard
        </button>
        <span class="grow warn">{bytes === null && `This is not valid ${format}.`}</span>
        <Deletion item={isLocked ? null : base} write={write} />
      </div>
    </>
  )
}

function Deletion({ item, write }: { item: KvItem | null; write: Write }) {
  const [asked, setAsked] = useState<KvItem | null>(null)
  const confirm = (): void => {
    write(asked, null)
    setAsked(null)
  }
  return (
    <>
      <button type="button" disabled={item === null} onClick={() => setAsked(item)}>
        Delete
      </button>
      {asked !== null && (
        <Confirmation
          title={`Delete ${labelOf(asked.key)}`}
          verb="Delete"
          onConfirm={confirm}
          onClose={() => setAsked(null)}
        >
          <p>The key is deleted only if it is still at revision {asked.revision}.</p>
        </Confirmation>
      )}
    </>
  )
}

function History({
  client,
  name,
  item,
}: {
  client: Client
  name: Uint8Array
  item: KvItem | null
}) {
  const target = { key: name, revision: item?.revision ?? 1 }
  const { value, problem } = useChanges((signal) => historyOf(client, target, signal), [client])
  const rows = value.map((change) => [
    change.revision,
    <ChangedValue key="value" preview={change.preview} />,
  ])
  return (
    <Card title="History" aside={`what the cluster remembers, ${CHANGES_MAX} changes at most`}>
      <Problem text={problem} />
      <Table heads={['Revision', 'Value']} rows={rows} empty="No change was found." />
    </Card>
  )
}
