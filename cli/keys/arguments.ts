/** The arguments of the commands for keys, transactions, leases and state machines of one's own. What they do and print stands beside this file. */
import type { Expected } from '../../client/client.ts'
import type { KvOperation } from '../../protocol/protocol.ts'
import { type Invocation, type Run, switchFlag, textFlag, UsageError } from '../command.ts'
import { withClient } from '../connect/with-client.ts'
import { wholeNumber } from '../output/words.ts'
import { type CallArguments, callFunction } from './calls.ts'
import { WRITE_COMMANDS } from './commands.ts'
import { givenValue } from './given-value.ts'
import * as keys from './keys.ts'
import { leaseCommand } from './leases.ts'
import { list as listKeys } from './list.ts'
import { txn as runTransaction } from './transaction.ts'

export function write(type: KvOperation['type']): Run {
  return async (invocation) => {
    const [key = '', ...words] = invocation.args
    const lease = numberOf(invocation, 'lease') ?? undefined
    const isPrefix = switchFlag(invocation, 'prefix')
    const takesBytes = WRITE_COMMANDS[type].argument === '<value...>'
    const value = takesBytes ? await givenValue(invocation) : words.join(' ')
    const args = { key, value, lease, isPrefix }
    return withClient(invocation, 'write', (client, view) => keys.WRITES[type](client, args, view))
  }
}

export const get: Run = (invocation) => {
  const wanted = { key: invocation.args[0] ?? '', ...readOptionsOf(invocation) }
  return withClient(invocation, 'read', (client, view) => keys.get(client, wanted, view))
}

export const call: Run = (invocation) =>
  withClient(invocation, 'write', (client, view) =>
    callFunction(client, 'call', functionOf(invocation), view),
  )

export const ask: Run = (invocation) =>
  withClient(invocation, 'read', (client, view) =>
    callFunction(client, 'ask', functionOf(invocation), view),
  )

function functionOf({ args: [name = '', ...args] }: Invocation): CallArguments {
  return { name, args }
}

export const list: Run = async (invocation) => {
  const range = {
    prefix: Buffer.from(invocation.args[0] ?? ''),
    keysOnly: switchFlag(invocation, 'keys-only'),
    all: switchFlag(invocation, 'all'),
    limit: numberOf(invocation, 'limit'),
    ...readOptionsOf(invocation),
  }
  return withClient(invocation, 'read', (client, view) => listKeys(client, range, view))
}

export const watch: Run = async (invocation) => {
  const [prefix = ''] = invocation.args
  const range = { prefix, from: numberOf(invocation, 'from'), limit: numberOf(invocation, 'limit') }
  return withClient(invocation, 'read', (client, view) => keys.watch(client, range, view))
}

export const cas: Run = async (invocation) => {
  const comparison = comparisonOf(invocation)
  return withClient(invocation, 'write', (client, view) => keys.cas(client, comparison, view))
}

export const txn: Run = async (invocation) => {
  const { stdin } = invocation.io
  if (stdin.isTTY)
    throw new UsageError('txn reads a file: raft-p2p txn < FILE', 'See: raft-p2p txn --help')
  const parts: Uint8Array[] = []
  for await (const part of stdin) parts.push(part)
  const text = Buffer.concat(parts)
  return withClient(invocation, 'write', (client, view) => runTransaction(client, text, view))
}

export const lease: Run = async (invocation) => {
  const run = leaseCommand(invocation.args)
  const role = invocation.args[0] === 'list' ? 'read' : 'write'
  return withClient(invocation, role, run)
}

function comparisonOf(invocation: Invocation): { key: string; expected: Expected; value: string } {
  const [key = '', ...words] = invocation.args
  const revision = textFlag(invocation, 'revision')
  const isAbsent = switchFlag(invocation, 'absent')
  if (revision !== null && isAbsent) {
    throw new UsageError('--revision and --absent exclude each other')
  }
  const isByValue = revision === null && !isAbsent
  if (words.length !== (isByValue ? 2 : 1)) {
    const form = isByValue ? 'KEY EXPECTED NEW' : 'KEY NEW with --revision or --absent'
    throw new UsageError(`cas takes ${form}: quote a value that has several words`)
  }
  const value = words.at(-1) ?? ''
  if (isByValue) return { key, expected: words[0] ?? '', value }
  const expected = revision === null ? null : { revision: wholeNumber(revision, '--revision') }
  return { key, expected, value }
}

function numberOf(invocation: Invocation, flag: string): number | null {
  const text = textFlag(invocation, flag)
  return text === null ? null : wholeNumber(text, `--${flag}`)
}

function readOptionsOf(invocation: Invocation): { consistency: 'linearizable' | 'stale' } {
  return { consistency: switchFlag(invocation, 'stale') ? 'stale' : 'linearizable' }
}
