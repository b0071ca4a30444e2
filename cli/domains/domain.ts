/**
 * `raft-p2p domain`. It stores the domain in a replicated note (protocol/notes.ts). The nodes then
 * order the certificate and serve the domain (server/domains/).
 */

import { isIP } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { advice, onCluster } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { changeNote, readNote } from '../../client/admin/notes.ts'
import type { Client } from '../../client/client.ts'
import { domainText, domainWord, HOOK_ADVICE } from '../../diagnosis/domains.ts'
import { hostNameIn } from '../../functions/build/names.ts'
import { DOMAIN_NOTE, isDomain, withoutWildcard } from '../../protocol/domains.ts'
import { LOGIN_NOTE, type Login } from '../../protocol/logins.ts'
import { noteValue } from '../../protocol/notes.ts'
import type { DomainStatus } from '../../protocol/status.ts'
import {
  CommandError,
  EXIT,
  type Invocation,
  markDone,
  type Run,
  report,
  switchFlag,
  UsageError,
  warn,
} from '../command.ts'
import { durationOf, OPERATOR, withClient } from '../connect/with-client.ts'
import { withAccess } from '../functions/functions.ts'
import { mayProceed } from '../output/confirm.ts'
import { challengeIn, sourceOf, targetOf } from './choices.ts'
import { exemptIn, requireClosed, wantedLogin } from './login.ts'

const LETS_ENCRYPT = 'https://acme-v02.api.letsencrypt.org/directory'
const ORDER_MS_MAX = 240_000
const POLL_MS = 250

function nameIn({ args: [given = ''] }: Invocation): string {
  const bare = given.trim().replace(/^https?:\/\/|\/$/gi, '')
  const name = hostNameIn(withoutWildcard(bare))
  if (name === null || isIP(name) !== 0)
    throw new UsageError(
      `a domain must be a host name such as app.example.org or *.example.org, without a port or path, but is "${given}"`,
    )
  return bare.startsWith('*') ? `*.${name}` : name
}

export const list: Run = async (invocation) => {
  const { domains = [], reports } = await withClient(
    invocation,
    'read',
    (client) => client.status(),
    OPERATOR,
  )
  const lines = domains.flatMap((one) => [
    domainText(one, reports),
    ...(one.failure ? [`  ${one.failure}`] : []),
  ])
  return report(
    invocation,
    domains,
    lines.map((line) => escapeControls(line)),
  )
}

export const add: Run = async (invocation) => {
  const name = nameIn(invocation)
  const chosen = challengeIn(invocation, name)
  const isWildcard = name.startsWith('*')
  const source = sourceOf(invocation, name)
  return withAccess(invocation, async (access) => {
    const { client } = access
    const { reports = [], domains = [] } = await client.status()
    let newCaUrl: string | undefined
    let wasAutomatic = false
    let isMoved = false
    const login = await wantedLogin(invocation, access, name)
    const setLogin = (to: Login | null): Promise<void> =>
      changeNote(client, LOGIN_NOTE + name, () => (to === null ? '' : JSON.stringify(to)))
    await changeNote(client, DOMAIN_NOTE + name, async (text) => {
      if (!reports.some((one) => one.servesHttps))
        throw new CommandError(
          'bad-request',
          'a domain needs a member with --https, but none that is up has it',
          'Add --https to `join` or `service install` on the machines to which the DNS records lead',
        )
      const before = noteValue(text, isDomain)
      const target = await targetOf(invocation, access, name, before, login !== null)
      isMoved ||= (['kind', 'to', 'port'] as const).some((part) => before?.[part] !== target[part])
      if (login !== null && (isMoved || switchFlag(invocation, 'private')))
        await requireClosed(access, target)
      // The login follows all checks, and precedes the domain, which so is never served without it.
      // What was exempt at another app may be secret at this one.
      const afterLogin = async (domain: object): Promise<string> => {
        if (login !== null) await setLogin({ ...login, ...(isMoved && { exempt: [] }) })
        return JSON.stringify(domain)
      }
      wasAutomatic = before?.acme !== undefined
      if (source.certificate) return afterLogin({ ...target, ...source })
      const acme =
        source.acme ??
        before?.acme ??
        (before === null || chosen ? await defaultCaUrl(client, domains) : undefined)
      const challenge =
        acme && (isWildcard || (chosen ?? before?.challenge) === 'dns') ? 'dns' : undefined
      const isSame = acme === before?.acme && challenge === before?.challenge
      const isSettled = isSame && domains.some((one) => one.name === name && !one.isPending)
      if (challenge && !isSettled && !reports.some((one) => one.hasDnsHook))
        throw new CommandError(
          'bad-request',
          'the DNS challenge needs a member with --dns-hook, but none that is up has it',
          HOOK_ADVICE,
        )
      if (acme !== before?.acme) newCaUrl = acme
      const kept =
        acme === before?.acme ? before : { certificate: before?.certificate, email: before?.email }
      return afterLogin({
        ...kept,
        port: undefined,
        ...target,
        ...source,
        acme,
        challenge,
        order: isSame ? before?.order : undefined,
        failure: undefined,
      })
    })
    const exempt = exemptIn(invocation)
    if (login !== null && isMoved && exempt !== undefined) await setLogin({ ...login, exempt })
    if (
      switchFlag(invocation, 'public') &&
      (await client.status()).domains?.some((one) => one.name === name && one.isPrivate)
    )
      await setLogin(null)
    markDone(invocation, `the domain ${name} is stored`)
    if (wasAutomatic && source.certificate)
      warn(
        invocation.io,
        `with --cert, the certificate of ${name} is no longer renewed automatically`,
      )
    if (newCaUrl)
      invocation.io.stderr.write(
        `Ordering a certificate from ${new URL(newCaUrl).host}, under its terms of service ...\n`,
      )
    const added = await untilCertified(
      client,
      name,
      durationOf(invocation, 'timeout') ?? ORDER_MS_MAX,
    )
    const sisters = domains.filter(
      (one) => one.name !== name && one.kind === added.kind && one.to === added.to,
    )
    for (const one of sisters.filter(({ isPrivate }) => isPrivate !== added.isPrivate)) {
      const [open, locked] = added.isPrivate ? [one.name, name] : [name, one.name]
      warn(
        invocation.io,
        `${open} leads to the same ${added.kind} as ${locked}, but without a login`,
      )
    }
    const grant = `${added.kind === 'bucket' ? '--read-bucket' : '--call'} ${added.to}`
    return report(invocation, added, [
      domainText(added, reports),
      ...(switchFlag(invocation, 'private')
        ? [
            advice`To let someone in: ${onCluster(`user add <name> ${grant}`)}, and then ${onCluster('user link <name>')}`,
          ]
        : []),
    ])
  })
}

async function defaultCaUrl(client: Client, domains: readonly DomainStatus[]): Promise<string> {
  const other = domains.find(({ isAutomatic }) => isAutomatic)
  return (
    (other && noteValue(await readNote(client, DOMAIN_NOTE + other.name), isDomain)?.acme) ??
    LETS_ENCRYPT
  )
}

async function untilCertified(
  client: Client,
  name: string,
  timeoutMs: number,
): Promise<DomainStatus> {
  for (
    const endMs = performance.now() + timeoutMs;
    performance.now() < endMs;
    await pause(POLL_MS)
  ) {
    const found = (await client.status()).domains?.find((one) => one.name === name)
    if (found?.failure !== undefined)
      throw new CommandError(
        'certificate',
        `${name} has got no certificate: ${found.failure}`,
        advice`The cluster keeps trying. To try at once: ${onCluster(`domain add ${domainWord(name)}`)}`,
      )
    if (found?.isPending === false) return found
  }
  throw new CommandError(
    'timeout',
    `${name} has no certificate yet`,
    advice`The order goes on. See: ${onCluster('domain list')}`,
  )
}

export const remove: Run = async (invocation) => {
  const name = nameIn(invocation)
  return withAccess(invocation, async ({ client }) => {
    if ((await readNote(client, DOMAIN_NOTE + name)) === '')
      throw new CommandError('not-found', `there is no domain ${name}`)
    const isPrivate = (await client.status()).domains?.some(
      (one) => one.name === name && one.isPrivate,
    )
    const what = [`This stops serving ${name}, and deletes its certificate and private key.`]
    if (!(await mayProceed(invocation, { what, wasUnasked: true }))) return EXIT.ok
    await changeNote(client, DOMAIN_NOTE + name, () => '')
    if (isPrivate) await changeNote(client, LOGIN_NOTE + name, () => '')
    return report(invocation, { name }, [`removed ${name}`])
  })
}
