/**
 * Shows that a reader knows each field of a stored record. A type guard ignores a field that it
 * does not know, so it would accept an old record after an optional field was renamed.
 */

/** Yields the path of each field, at any depth, with a copy in which that field is malformed. */
export function* withMalformedField(value: object): Generator<[path: string, copy: object]> {
  for (const [name, field] of Object.entries(value)) {
    yield [name, { ...value, [name]: [[]] }]
    if (typeof field !== 'object' || field === null) continue
    for (const [path, copy] of withMalformedField(field))
      yield [`${name}.${path}`, { ...value, [name]: copy }]
  }
}
