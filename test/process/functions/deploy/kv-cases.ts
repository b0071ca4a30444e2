/**
 * Calls of a KV binding, in order, each with what it gives as JSON or throws. The answers are those
 * of miniflare 4.
 */

const ENTRY = '"cacheStatus":null'

export const KV_CASES: readonly (readonly [code: string, answer: string])[] = [
  ["kv.get('absent')", 'null'],
  ["kv.getWithMetadata('absent')", `{"value":null,"metadata":null,${ENTRY}}`],
  ["kv.put('a', 'é')", 'undefined'],
  ["kv.get('a')", '"é"'],
  ["other.get('a')", 'null'],
  ["kv.get('a', 'arrayBuffer').then((one) => [...new Uint8Array(one)])", '[195,169]'],
  ["kv.get('a', { type: 'stream' }).then((one) => new Response(one).text())", '"é"'],
  ["kv.get('a', { cacheTtl: 60 })", '"é"'],
  ["kv.get('a', 'json').catch((error) => error.name)", '"SyntaxError"'],
  [
    "kv.get('a', 'blob')",
    'TypeError: Unknown response type. Possible types are "text", "arrayBuffer", "json", and "stream".',
  ],
  [
    "kv.put('b', '{\"n\":1}', { metadata: { by: 'ö' } }).then(() => kv.get('b', 'json'))",
    '{"n":1}',
  ],
  ["kv.getWithMetadata('b', 'json')", `{"value":{"n":1},"metadata":{"by":"ö"},${ENTRY}}`],
  ["kv.getWithMetadata('a')", `{"value":"é","metadata":null,${ENTRY}}`],
  ["kv.get(['b', 'absent'], 'json').then((map) => [...map])", '[["b",{"n":1}],["absent",null]]'],
  [
    "kv.getWithMetadata(['a', 'b', 'absent']).then((map) => [...map])",
    '[["a",{"value":"é","metadata":null}],["b",{"value":"{\\"n\\":1}","metadata":{"by":"ö"}}],["absent",null]]',
  ],
  ['kv.get([])', 'Error: KV GET_BULK failed: 400 You must request a minimum of 1 key'],
  [
    "kv.get(Array(101).fill('a'))",
    'Error: KV GET_BULK failed: 400 You can request a maximum of 100 keys',
  ],
  [
    "kv.get(['a'], 'stream')",
    'Error: KV GET_BULK failed: 400 "stream" is not a valid type. Use "json" or "text"',
  ],
  [
    "kv.get(['a'], 'json')",
    'Error: KV GET_BULK failed: 400 At least one of the requested keys corresponds to a non-json value',
  ],
  ["kv.put('v', '').then(() => kv.get('v'))", '""'],
  ["kv.put('v', 7).then(() => kv.get('v'))", '"7"'],
  ["kv.put('v', null).then(() => kv.get('v'))", '"null"'],
  ["kv.put('v', '\\ufeffx').then(() => kv.get('v')).then((one) => one.length)", '2'],
  ["kv.put('v', Uint8Array.of(97, 98, 99).subarray(1)).then(() => kv.get('v'))", '"bc"'],
  ["kv.put('v', Uint8Array.of(97).buffer).then(() => kv.get('v'))", '"a"'],
  ["kv.put('v', new Response('streamed').body).then(() => kv.get('v'))", '"streamed"'],
  [
    "kv.put('v', { a: 1 })",
    'TypeError: KV put() accepts only strings, ArrayBuffers, ArrayBufferViews, and ReadableStreams as values.',
  ],
  [
    "kv.put('v', 'x'.repeat(1e6), { metadata: 1 }).then(() => kv.getWithMetadata('v')).then((one) => [one.value.length, one.metadata])",
    '[1000000,1]',
  ],
  [
    "kv.put('v', 'x').then(() => kv.getWithMetadata('v'))",
    `{"value":"x","metadata":null,${ENTRY}}`,
  ],
  ["kv.put(12, 'x').then(() => kv.get('12'))", '"x"'],
  ["kv.delete(12).then(() => kv.delete('v')).then(() => kv.get('v'))", 'null'],
  ["kv.delete('absent')", 'undefined'],
  ["kv.get('')", 'TypeError: Key name cannot be empty.'],
  ["kv.put('..', '')", 'TypeError: ".." is not allowed as a key name.'],
  ["kv.get('é'.repeat(256))", 'null'],
  [
    "kv.put('é'.repeat(257), '')",
    'Error: KV PUT failed: 414 UTF-8 encoded length of 514 exceeds key length limit of 512.',
  ],
  [
    "kv.put('v', '', { metadata: 'x'.repeat(1023) })",
    'Error: KV PUT failed: 413 Metadata length of 1025 exceeds limit of 1024.',
  ],
  [
    "kv.put('v', '', { expirationTtl: 59 })",
    'Error: KV PUT failed: 400 Invalid expiration_ttl of 59. Expiration TTL must be at least 60.',
  ],
  [
    "kv.put('v', '', { expiration: 5 }).catch((error) => error.message.slice(0, 43))",
    '"KV PUT failed: 400 Invalid expiration of 5."',
  ],
  [
    "kv.put('v', '', { expiration: Date.now() })",
    'TypeError: Value out of range. Must be between -2147483648 and 2147483647 (inclusive).',
  ],
  [
    "kv.put('c/1', '', { expiration: 2e9, metadata: [1] }).then(() => kv.list({ prefix: 'c' }))",
    `{"keys":[{"name":"c/1","expiration":2000000000,"metadata":[1]}],"list_complete":true,${ENTRY}}`,
  ],
  [
    "kv.put('c/é', '', { expirationTtl: 3600 }).then(() => kv.list({ prefix: 'c/é' })).then(({ keys }) => Math.round((keys[0].expiration - Date.now() / 1000) / 600))",
    '6',
  ],
  ['kv.list().then(({ keys }) => keys.map(({ name }) => name))', '["a","b","c/1","c/é"]'],
  [
    'kv.list({ limit: 1 }).then(({ cursor }) => kv.list({ cursor, limit: 1 })).then((page) => [page.keys, page.list_complete])',
    '[[{"name":"b","metadata":{"by":"ö"}}],false]',
  ],
  ['kv.list({ limit: 4 }).then((page) => [page.list_complete, "cursor" in page])', '[true,false]'],
  ['kv.list({ limit: 0, prefix: null, cursor: null }).then(({ keys }) => keys.length)', '4'],
  [
    'kv.list({ limit: 1001 })',
    'Error: KV GET failed: 400 Invalid key_count_limit of 1001. Please specify an integer less than 1000.',
  ],
]

/** Needs the bindings KV and OTHER. It answers with a JSON list of the answers. */
export const KV_WORKER = `export default {
  async fetch(request, { KV: kv, OTHER: other }) {
    const answers = []
    for (const call of [${KV_CASES.map(([code]) => `async () => ${code}`).join(',\n')}]) {
      answers.push(await call().then((one) => String(JSON.stringify(one)), String))
    }
    return Response.json(answers)
  },
}`
