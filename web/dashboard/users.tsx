/**
 * The Users view: lists the named users, adds them, and changes their grants and tokens. It needs
 * the admin role.
 */

import { useState } from 'preact/hooks'
import { callAdmin } from '../../client/admin/call.ts'
import { credentialsText, grantText } from '../../protocol/user-text.ts'
import { ROOT_ROLE, type UserInfo } from '../../protocol/users.ts'
import { Card, Command, Confirmation, NeedsAdmin, Problem, Table } from './elements.tsx'
import { problemOf, type Store, useReading } from './hooks.ts'

interface Change {
  readonly action: 'add' | 'grant' | 'revoke' | 'token' | 'remove'
  readonly args: { readonly name: string }
}

/** A change that takes access away, and so needs a confirmation. */
interface Question extends Change {
  readonly verb: string
  readonly effect: string
}

const ACTIONS: readonly Omit<Question, 'args'>[] = [
  {
    action: 'token',
    verb: 'New token',
    effect: 'The old token ends at once. A revoked user is readmitted.',
  },
  {
    action: 'revoke',
    verb: 'Revoke',
    effect: 'Its token, password, watches and waits end at once. Its grants and keys stay.',
  },
  {
    action: 'remove',
    verb: 'Remove',
    effect: 'The user and its grants are removed. Its keys stay.',
  },
]

export function Users({ store }: { store: Store }) {
  if (store.role === 'admin') return <UserAdmin store={store} />
  return (
    <Card title="Users">
      <NeedsAdmin to="see and change users" />
    </Card>
  )
}

function UserAdmin({ store }: { store: Store }) {
  const [question, setQuestion] = useState<Question | null>(null)
  const [outcome, setOutcome] = useState<{ name?: string; token?: string; problem?: string }>({})
  const { value, problem } = useReading(
    store,
    ({ signal }) => callAdmin(store.client, 'users.list', {}, { signal }),
    [outcome],
  )
  const run = ({ action, args }: Change): void => {
    setQuestion(null)
    callAdmin(store.client, `users.${action}`, args).then(
      (result) => setOutcome(result as typeof outcome),
      (error) => setOutcome({ problem: problemOf(error) }),
    )
  }
  const rows = value?.users.map((user) => [
    <b key="name">{user.name}</b>,
    <span key="state" class={user.isRevoked ? 'tag bad' : ''}>
      {credentialsText(user)}
    </span>,
    <Grants key="grants" user={user} onAsk={setQuestion} />,
    <div key="actions" class="actions">
      {ACTIONS.map((one) => (
        <button
          key={one.verb}
          type="button"
          aria-label={`${one.verb}: ${user.name}`}
          onClick={() => setQuestion({ ...one, args: { name: user.name } })}
        >
          {one.verb}
        </button>
      ))}
    </div>,
  ])
  return (
    <>
      <Card title="Add a user or a grant">
        <GrantForm users={value?.users ?? []} onSubmit={run} />
        <Problem text={outcome.problem ?? null} />
        <p role="status">
          {outcome.token !== undefined && (
            <>
              This token of <b>{outcome.name}</b> is shown only once:{' '}
              <Command text={outcome.token} />
            </>
          )}
        </p>
      </Card>
      <Card title="Users">
        <Problem text={problem} />
        <Table heads={['Name', 'Credentials', 'Grants', 'Actions']} rows={rows} empty="None." />
      </Card>
      {question !== null && (
        <Confirmation
          title={`${question.verb}: ${question.args.name}`}
          verb={question.verb}
          onConfirm={() => run(question)}
          onClose={() => setQuestion(null)}
        >
          <p>{question.effect}</p>
        </Confirmation>
      )}
    </>
  )
}

function Grants({ user, onAsk }: { user: UserInfo; onAsk: (question: Question) => void }) {
  if (user.roles.includes(ROOT_ROLE)) return <>everything (role root)</>
  return (
    <div class="row">
      {user.grants.length === 0 && 'none'}
      {user.grants.map((grant) => {
        const text = grantText(grant)
        const args = { name: user.name, read: [grant.keys] }
        const ask = (): void =>
          onAsk({
            action: 'revoke',
            args,
            verb: 'Take away',
            effect: `The user loses this grant at once: ${text}`,
          })
        return (
          <span key={text} class="command">
            <code>{text}</code>
            {grant.role === undefined && (
              <button type="button" aria-label={`Take away ${text}: ${user.name}`} onClick={ask}>
                Take away
              </button>
            )}
          </span>
        )
      })}
    </div>
  )
}

function GrantForm({
  users,
  onSubmit,
}: {
  users: readonly UserInfo[]
  onSubmit: (change: Change) => void
}) {
  const [name, setName] = useState('')
  const [access, setAccess] = useState('write')
  const [prefix, setPrefix] = useState('')
  const exists = users.some((user) => user.name === name)
  const submit = (event: Event): void => {
    event.preventDefault()
    onSubmit({ action: exists ? 'grant' : 'add', args: { name, [access]: [prefix] } })
  }
  return (
    <form class="row fields" onSubmit={submit}>
      <label class="grow">
        Name
        <input required value={name} onInput={(event) => setName(event.currentTarget.value)} />
      </label>
      <label>
        Access
        <select value={access} onChange={(event) => setAccess(event.currentTarget.value)}>
          <option value="write">read and write</option>
          <option value="read">read</option>
        </select>
      </label>
      <label class="grow">
        Prefix
        <input required value={prefix} onInput={(event) => setPrefix(event.currentTarget.value)} />
      </label>
      <button type="submit" class="primary">
        {exists ? 'Grant' : 'Add user'}
      </button>
    </form>
  )
}
