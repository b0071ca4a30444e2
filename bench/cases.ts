/**
 * The cases of a run: how they are written, what they are in words, and the sets that have a name.
 */

export type Operation = keyof typeof WORDS

export interface Case {
  readonly operation: Operation
  readonly clients: number
  readonly connections: number
  readonly valueBytes: number
  /** The keys are the numbers below this one, and all of them exist. */
  readonly keys: number
}

const WORDS = {
  put: 'put',
  get: 'linearizable get',
  stale: 'stale get',
  mix: '90% gets, 10% puts',
  txn: 'transaction of two puts',
  watch: 'watch fan-out',
  lock: 'hand-overs of one lock',
  'http-put': 'HTTP put',
  'http-get': 'HTTP get',
}
const FORM = /^([\w-]+):(\d+)\/(\d+)(?:@(\d+))?(?:#(\d+))?$/
export const VALUE_BYTES = 256
const KEYS = 100_000

export const STANDARD_SET = 'throughput'
/**
 * The largest first: it warms up all parts of a cluster, and one client alone would take seconds
 * for that.
 */
const SIZES = ['1000/100', '256/32', '64/8', '1/1']
const sizesOf = (operation: Operation) => SIZES.map((sizes) => `${operation}:${sizes}`)

export const SETS: Readonly<Record<string, readonly string[]>> = {
  [STANDARD_SET]: [
    ...[...sizesOf('put'), 'get:256/32', 'get:1/1', 'txn:256/32', 'watch:1000/100'],
    ...['http-put:64/64', 'http-get:64/64'],
    // Last, because their values replace those that the other cases read.
    ...['put:64/8@4096#5000', 'put:16/2@65536#2000'],
  ],
  quick: ['put:64/8', 'put:1000/100', 'get:256/32'],
  mix: sizesOf('mix'),
  locks: ['lock:1000/100#1', 'lock:100/100#1', 'lock:1/1#1'],
  // Few keys for large values: the state has a quota.
  values: [
    'put:256/32@16',
    'put:256/32@1024',
    'put:256/32@16384#5000',
    'put:256/32@65536#2000',
  ].concat('put:64/8@1048576#100'),
  growth: ['put:1000/100', 'put:1000/100#300000', 'put:1000/100#1000000'],
  overload: ['put:1000/100', 'put:10000/100', 'put:50000/100', 'put:200000/100'],
}

/**
 * `put:64/8@1024#5000`: 64 clients on 8 connections, values of 1,024 bytes, 5,000 keys. The last
 * two have defaults.
 */
export function readCase(text: string): Case {
  const [, operation = '', clients, connections, valueBytes, keys] = FORM.exec(text) ?? []
  if (!Object.hasOwn(WORDS, operation)) throw new Error(`not a case: ${text}`)
  return {
    operation: operation as Operation,
    clients: Number(clients),
    connections: Number(connections),
    valueBytes: Number(valueBytes ?? VALUE_BYTES),
    keys: Number(keys ?? KEYS),
  }
}

export function isHttp({ operation }: Case): boolean {
  return operation.startsWith('http-')
}

export function describeCase(text: string): string {
  const { operation, clients, valueBytes, keys } = readCase(text)
  const count = (number: number, what: string) =>
    `${number.toLocaleString('en-US')} ${what}${number === 1 ? '' : 's'}`
  return [
    WORDS[operation],
    count(clients, 'client'),
    ...(valueBytes === VALUE_BYTES ? [] : [`${valueBytes.toLocaleString('en-US')} B`]),
    ...(keys === KEYS || operation === 'lock' ? [] : [count(keys, 'key')]),
  ].join(', ')
}
