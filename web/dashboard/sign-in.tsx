/** What a browser without a valid token sees. */
import { useEffect, useState } from 'preact/hooks'
import { type Credentials, parseCredentials } from './credentials.ts'
import { Command, Problem } from './elements.tsx'

const REFUSED = 'The node refuses this token. It is mistyped, of another cluster, or was renewed.'

export function SignIn(props: {
  hadToken: boolean
  /** The credentials of the link that has opened the page, if they were not used yet. */
  link: Credentials | null
  onSignIn: (given: Credentials) => void
}) {
  const [text, setText] = useState('')
  const [problem, setProblem] = useState(props.hadToken ? REFUSED : null)
  useEffect(() => {
    document.title = 'Sign in · raft-p2p'
  }, [])
  const submit = (event: Event): void => {
    event.preventDefault()
    if (props.link !== null) return props.onSignIn(props.link)
    const given = parseCredentials(text.trim().split('#')[1] ?? `token=${text.trim()}`)
    // The addresses in a pasted URL are dropped, because it may be from another machine, where
    // 127.0.0.1 means something else.
    if (given !== null) props.onSignIn({ token: given.token, addresses: [] })
    else setProblem('This is neither a token nor a link with one.')
  }
  return (
    <main class="sign-in">
      <form class="card stack" onSubmit={submit}>
        <h1>Sign in to raft-p2p</h1>
        {props.link === null && (
          <>
            <p>
              Run this on a machine with a node. Open the link that it prints, or paste it here.
            </p>
            <Command text="raft-p2p dashboard" />
            <label>
              Link or token
              <input
                type="password"
                autocomplete="off"
                required
                value={text}
                onInput={(event) => setText(event.currentTarget.value)}
              />
            </label>
          </>
        )}
        <Problem text={problem} />
        {!isSecureContext && (
          <label class="warn consent">
            <input type="checkbox" required /> Sign in without encryption. Others on the network can
            then read the token and the data.
          </label>
        )}
        <button type="submit" class="primary">
          Sign in
        </button>
      </form>
    </main>
  )
}
