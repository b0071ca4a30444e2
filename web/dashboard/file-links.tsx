/**
 * Links that expire: one to share with other people, and one by which the browser downloads a file.
 */

import { useEffect, useState } from 'preact/hooks'
import { staysOnMachine } from '../../base/pure/loopback.ts'
import { addressOf } from './credentials.ts'
import { Command, Dialog, Problem } from './elements.tsx'
import { problemOf } from './hooks.ts'
import type { LiveCluster } from './live-cluster.ts'

const HOUR_MS = 3_600_000
const DURATIONS = {
  '10 minutes': HOUR_MS / 6,
  '1 hour': HOUR_MS,
  '1 day': 24 * HOUR_MS,
  '7 days': 168 * HOUR_MS,
}
/**
 * How long a download link is valid. That is a long time, because the browser resumes an
 * interrupted download with the same link.
 */
const DOWNLOAD_MS = 24 * HOUR_MS

type Path = { readonly bucket: string; readonly key: string }

async function linkTo(cluster: LiveCluster, file: Path, validMs: number): Promise<string> {
  return (await cluster.ask<{ path: string }>('/v1/files/link', { ...file, validMs })).path
}

/** The browser streams the file to disk, so the page never holds its content. */
export async function download(cluster: LiveCluster, file: Path): Promise<void> {
  const href = cluster.address + (await linkTo(cluster, file, DOWNLOAD_MS))
  // The browser ignores `download` for a link to another node. With a new tab as the target, an
  // error cannot replace this page.
  Object.assign(document.createElement('a'), { href, download: '', target: '_blank' }).click()
  // The browser does not say why a download has failed, so the page also requests the first byte
  // itself, to see any error.
  const answer = await fetch(href, { headers: { range: 'bytes=0-0' } }).catch(() => null)
  if (answer === null || answer.ok) return answer?.body?.cancel()
  throw new Error((await answer.json()).detail)
}

export function LinkDialog(props: { cluster: LiveCluster; file: Path; onClose: () => void }) {
  const { cluster, file } = props
  const [validMs, setValidMs] = useState(HOUR_MS)
  const [address, setAddress] = useState(cluster.address)
  const [made, setMade] = useState<Record<number, { path?: string; problem?: string }>>({})
  useEffect(() => {
    void linkTo(cluster, file, validMs)
      .then(
        (path) => ({ path }),
        (error) => ({ problem: problemOf(error) }),
      )
      .then((one) => setMade((before) => ({ ...before, [validMs]: one })))
  }, [validMs])
  const { path, problem = null } = made[validMs] ?? {}
  const members = cluster.status.value?.members.flatMap(({ url }) => addressOf(url) ?? []) ?? []
  const addresses = new Set([
    cluster.address,
    ...members.filter((one) => !isLoopback(one)),
    address,
  ])
  return (
    <Dialog title={`Link to ${file.key}`} closing="Close" onClose={props.onClose}>
      <div class="row">
        <label>
          Expires in
          <select
            value={validMs}
            onChange={(event) => setValidMs(Number(event.currentTarget.value))}
          >
            {Object.entries(DURATIONS).map(([text, ms]) => (
              <option key={ms} value={ms}>
                {text}
              </option>
            ))}
          </select>
        </label>
        <label class="grow">
          Address
          <select value={address} onChange={(event) => setAddress(event.currentTarget.value)}>
            {Array.from(addresses, (one) => (
              <option key={one}>{one}</option>
            ))}
          </select>
        </label>
      </div>
      <Problem text={problem} />
      {path && (
        <p>
          <Command text={address + path} />
        </p>
      )}
      <p class="warn">{reachOf(address)}</p>
      <p class="muted small">
        It holds no token, and downloads whatever has this name at the time. It ends early when your
        user, token or grant does, and cannot be revoked alone.
      </p>
    </Dialog>
  )
}

function isLoopback(address: string): boolean {
  return staysOnMachine(new URL(address).hostname)
}

function reachOf(address: string): string {
  const { host, protocol } = new URL(address)
  if (isLoopback(address))
    return `This address works only on this computer, and only while the node, proxy or tunnel at ${host} runs. Anyone who has the link and can reach a node may use it with that node's address.`
  const clear = protocol === 'http:' ? ' The link and the file travel unencrypted.' : ''
  return `It works for anyone who has it and can reach ${host}. Behind a router, that is only the node's own network, unless the port is forwarded.${clear}`
}
