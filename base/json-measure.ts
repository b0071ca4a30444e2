/**
 * Measures JSON without parsing it. `JSON.parse` cannot be interrupted, and its time and memory
 * grow with the number of values far more than with their bytes. Pure.
 */

export const JSON_DEPTH_MAX = 64

const [QUOTE, BACKSLASH, COMMA, LIST, LIST_END, OBJECT, OBJECT_END] = Uint8Array.from(
  '"\\,[]{}',
  (char) => char.charCodeAt(0),
)

/**
 * Returns the first limit that the text exceeds, or null. An empty array or object counts as two
 * values. The text is not checked for valid JSON.
 */
export function excessOfJson(
  json: Uint8Array,
  { depthMax, valuesMax }: { readonly depthMax: number; readonly valuesMax: number },
): 'depth' | 'values' | null {
  let depth = 0
  let values = 1
  for (let at = 0; at < json.length; at++) {
    const byte = json[at]
    if (byte === QUOTE) {
      for (at++; at < json.length && json[at] !== QUOTE; at++) if (json[at] === BACKSLASH) at++
    } else if (byte === LIST_END || byte === OBJECT_END) depth--
    else if (byte === COMMA || byte === LIST || byte === OBJECT) {
      if (byte !== COMMA && ++depth > depthMax) return 'depth'
      if (++values > valuesMax) return 'values'
    }
  }
  return null
}
