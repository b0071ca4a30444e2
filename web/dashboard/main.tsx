/**
 * The dashboard (docs/guide/dashboard.md): signs in, and shows the view that the URL fragment
 * names.
 */
import '../theme.css'
import './dashboard.css'
import { signal } from '@preact/signals'
import { render } from 'preact'
import { isExposed } from '../../client/connection/addresses.ts'
import type { NodeStatus } from '../../protocol/status.ts'
import { Buckets } from './buckets.tsx'
import {
  type Credentials,
  NO_CREDENTIALS,
  storedCredentials,
  takeLinkCredentials,
} from './credentials.ts'
import { escapeRenderedText } from './escaping.ts'
import { Functions } from './functions.tsx'
import { Health, Reach } from './health.tsx'
import { Keys } from './keys.tsx'
import { LiveCluster } from './live-cluster.ts'
import { Locks } from './locks.tsx'
import { Members } from './members.tsx'
import { Overview } from './overview.tsx'
import { SignIn } from './sign-in.tsx'
import { Uploads } from './uploads.tsx'
import { Users } from './users.tsx'
import { Watch } from './watch.tsx'

const CLUSTER_VIEWS = ['Overview', 'Members'] as const
const STORE_VIEWS = { Keys, Buckets, Locks, Watch, Functions, Users }
type View = (typeof CLUSTER_VIEWS)[number] | keyof typeof STORE_VIEWS

const home = new URL('.', location.href).href.replace(/\/$/, '')
/** The credentials of a link, while they wait for the user to allow an unencrypted connection. */
const offered = signal<Credentials | null>(null)

function usableLinkCredentials(): Credentials | null {
  const given = takeLinkCredentials()
  // The page asks before it sends the token to an address without encryption.
  if (isSecureContext)
    return given && { ...given, addresses: given.addresses.filter((one) => !isExposed(one)) }
  if (given !== null) offered.value = given
  return null
}

const live = signal(new LiveCluster(home, usableLinkCredentials() ?? storedCredentials()))
const hash = signal(location.hash)

function signIn(credentials: Credentials): void {
  offered.value = null
  live.value.close()
  live.value = new LiveCluster(home, credentials)
}

function Dashboard() {
  const cluster = live.value
  const status = cluster.status.value
  const link = offered.value
  if (cluster.isRefused.value || link !== null)
    return <SignIn hadToken={cluster.hasToken && link === null} link={link} onSignIn={signIn} />
  // A cluster that runs a custom state machine has no keys to show.
  const storeViews = status?.machine === null ? (Object.keys(STORE_VIEWS) as View[]) : []
  const views = [...CLUSTER_VIEWS, ...storeViews]
  const view = views.find((name) => hash.value === `#${name.toLowerCase()}`) ?? 'Overview'
  return (
    <>
      <header class="row">
        <h1>raft-p2p</h1>
        <nav class="row">
          {views.map((name) => (
            <a key={name} href={`#${name.toLowerCase()}`} aria-current={name === view && 'page'}>
              {name}
            </a>
          ))}
        </nav>
        {status !== null && <span class="muted small">Role: {cluster.role.value}</span>}
        {cluster.hasToken && (
          <button type="button" onClick={() => signIn(NO_CREDENTIALS)}>
            Sign out
          </button>
        )}
      </header>
      <main class="stack">
        <Health cluster={cluster} showsFindings={view === 'Overview'} />
        <Reach cluster={cluster} />
        <div class="stack" data-outdated={cluster.silentSinceMs.value !== null}>
          {status !== null && <Content {...{ cluster, status, view }} />}
        </div>
        <Uploads queue={cluster.uploads} />
      </main>
    </>
  )
}

function Content(props: { cluster: LiveCluster; status: NodeStatus; view: View }) {
  const { cluster, status, view } = props
  const client = cluster.client.value
  if (view === 'Overview' || client === null) return <Overview cluster={cluster} status={status} />
  const store = { client, role: cluster.role.value, hasLeader: status.leaderId !== null }
  if (view === 'Members') return <Members store={store} status={status} />
  const StoreView = STORE_VIEWS[view]
  return (
    <>
      {!store.hasLeader && (
        <p class="warn">There is no leader. This is the copy of one node, and it may be behind.</p>
      )}
      <StoreView cluster={cluster} store={store} status={status} />
    </>
  )
}

addEventListener('hashchange', () => {
  const credentials = usableLinkCredentials()
  if (credentials !== null) signIn(credentials)
  hash.value = location.hash
})
addEventListener('beforeunload', (event) => {
  if (live.value.uploads.pending.value > 0) event.preventDefault()
})
// The browser would open a dropped file in place of the page.
for (const type of ['dragover', 'drop'] as const)
  addEventListener(type, (event) => {
    if (event.dataTransfer?.types.includes('Files')) event.preventDefault()
  })
escapeRenderedText()
render(<Dashboard />, document.getElementById('page') as HTMLElement)
