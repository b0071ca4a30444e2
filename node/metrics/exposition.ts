/** Writes metrics in the text format of Prometheus, version 0.0.4. */
import { BOUNDS_MS } from '../../base/pure/histogram.ts'

type Labels = Readonly<Record<string, string | number>>
/** A null value is unknown, and its sample is omitted. */
type Value = number | boolean | null
type Samples = Value | readonly (readonly [Labels, Value])[]

type Durations = { readonly counts: ArrayLike<number>; readonly sumMs: number }

export class Exposition {
  readonly #prefix: string
  text = ''

  /** Each name begins with `prefix`. */
  constructor(prefix: string) {
    this.#prefix = prefix
  }

  gauge(name: string, help: string, samples: Samples): void {
    this.#head(name, 'gauge', help)
    this.#samples(name, samples)
  }

  counter(name: string, help: string, samples: Samples): void {
    this.#head(name, 'counter', help)
    this.#samples(name, samples)
  }

  /**
   * Writes a gauge whose name ends in `_total`. It gets no type, because promtool allows that
   * suffix only for counters.
   */
  untyped(name: string, help: string, samples: Samples): void {
    this.#head(name, 'untyped', help)
    this.#samples(name, samples)
  }

  /** Writes a histogram, converted from milliseconds to seconds. */
  histogram(
    name: string,
    help: string,
    samples: Durations | readonly (readonly [Labels, Durations])[],
  ): void {
    this.#head(name, 'histogram', help)
    for (const [labels, { counts, sumMs }] of 'counts' in samples
      ? [[{}, samples] as const]
      : samples) {
      let total = 0
      for (const [at, le] of [...BOUNDS_MS.map((ms) => ms / 1000), '+Inf'].entries()) {
        total += counts[at] ?? 0
        this.#sample(`${name}_bucket`, { ...labels, le }, total)
      }
      this.#sample(`${name}_sum`, labels, sumMs / 1000)
      this.#sample(`${name}_count`, labels, total)
    }
  }

  #head(name: string, type: string, help: string): void {
    this.text += `# HELP ${this.#prefix}${name} ${help}\n# TYPE ${this.#prefix}${name} ${type}\n`
  }

  #samples(name: string, samples: Samples): void {
    if (samples === null || typeof samples !== 'object') this.#sample(name, {}, samples)
    else for (const [labels, value] of samples) this.#sample(name, labels, value)
  }

  #sample(name: string, labels: Labels, value: Value): void {
    if (value === null) return
    const pairs = Object.entries(labels).map(([label, text]) => `${label}="${escaped(`${text}`)}"`)
    const braces = pairs.length === 0 ? '' : `{${pairs.join(',')}}`
    this.text += `${this.#prefix}${name}${braces} ${Number(value)}\n`
  }
}

/**
 * Escapes a label value. Members choose their own names, and a name must not be able to inject
 * samples.
 */
function escaped(text: string): string {
  return text.replace(/[\\"]/g, '\\$&').replaceAll('\n', '\\n')
}
