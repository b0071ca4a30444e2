/**
 * Writes the XML of answers, and reads that of requests. Text is kept exactly: nothing is trimmed
 * or converted.
 */

import { setImmediate as nextTurn } from 'node:timers/promises'
import { SaxesParser } from 'saxes'
import { runWhole, type Sliced } from '../../base/pure/slices.ts'
import { invalid, ObjectError } from '../errors.ts'
import { parseInteger, splitAt } from './values.ts'

type Value = string | number | boolean | null | undefined | Fields | readonly Value[]

/**
 * Each field is an element, a list repeats it, and null or undefined leaves it out. A name may end
 * in attributes.
 */
export interface Fields {
  readonly [name: string]: Value
}

const DECLARATION = '<?xml version="1.0" encoding="UTF-8"?>\n'
const NAMESPACE = ' xmlns="http://s3.amazonaws.com/doc/2006-03-01/"'
const ENTITIES: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
}
/**
 * This bounds the memory of a parsed document. A list of 10,000 parts with checksums has 40,000
 * nodes.
 */
const NODES_MAX = 100_000
/** The parser may make a string for each character of an attribute. */
const TAG_CHARS_MAX = 256 * 1024
const SLICE_BYTES = 32 * 1024

export function xmlDocument(root: string, fields: Fields): string {
  return `${DECLARATION}<${root}${root === 'Error' || root === 'PostResponse' ? '' : NAMESPACE}>${contentOf(fields)}</${root}>`
}

function contentOf(value: NonNullable<Value>): string {
  if (typeof value !== 'object')
    return `${value}`.replace(
      /[&<>"\p{Cc}]/gu,
      (char) => ENTITIES[char] ?? `&#${char.charCodeAt(0)};`,
    )
  let text = ''
  for (const [name, field] of Object.entries(value)) {
    const [tag] = splitAt(name, ' ')
    for (const one of Array.isArray(field) ? field : [field]) {
      if (one !== null && one !== undefined) text += `<${name}>${contentOf(one)}</${tag}>`
    }
  }
  return text
}

/** An element of a document. Its methods throw ObjectError. */
export class Element {
  readonly #name: string
  readonly #children: Element[] = []
  #text = ''

  private constructor(name: string) {
    this.#name = name
  }

  static parse(bytes: Uint8Array, root: string): Element {
    return runWhole(Element.#parsing(bytes, root))
  }

  /** Parses a long document without stopping the event loop. */
  static async parseInTurns(bytes: Uint8Array, root: string): Promise<Element> {
    for (const slices = Element.#parsing(bytes, root); ; await nextTurn()) {
      const step = slices.next()
      if (step.done) return step.value
    }
  }

  static *#parsing(bytes: Uint8Array, root: string): Sliced<Element> {
    const parser = new SaxesParser()
    const document = new Element('')
    const decoder = new TextDecoder('utf-8', { fatal: true })
    const open = [document]
    let nodes = 0
    /** Where the tag that is being read has begun. */
    let tagStart: number | null = null
    const count = (): void => {
      if (++nodes > NODES_MAX)
        throw new Error(`it has more than ${NODES_MAX} elements and attributes`)
    }
    const addText = (text: string): void => {
      ;(open.at(-1) as Element).#text += text
    }
    parser.on('opentagstart', () => {
      tagStart = parser.position
    })
    parser.on('opentag', ({ name }) => {
      tagStart = null
      const element = new Element(name)
      count()
      ;(open.at(-1) as Element).#children.push(element)
      open.push(element)
    })
    parser.on('closetag', () => open.pop())
    parser.on('attribute', count)
    parser.on('text', addText)
    parser.on('cdata', addText)
    try {
      for (let at = 0; at < bytes.length; at += SLICE_BYTES) {
        if (at > 0) yield
        if (tagStart !== null && parser.position > tagStart + TAG_CHARS_MAX)
          throw new Error(`a tag has more than ${TAG_CHARS_MAX} characters`)
        parser.write(decoder.decode(bytes.subarray(at, at + SLICE_BYTES), { stream: true }))
      }
      parser.write(decoder.decode()).close()
    } catch (error) {
      throw new ObjectError(
        'MalformedXML',
        `the body must be a ${root} in XML, but is not: ${(error as Error).message.slice(0, 200)}`,
      )
    }
    const [parsed = document] = document.#children
    if (parsed.#name !== root) throw invalid('the root element', root, parsed.#name, 'MalformedXML')
    return parsed
  }

  /** Refuses text, and children with other names, so that no setting is silently ignored. */
  only(...names: readonly string[]): this {
    const other = this.#children.find((child) => !names.includes(child.#name))
    if (other !== undefined)
      throw invalid(
        `an element of ${this.#name}`,
        `one of ${names.join(', ')}`,
        other.#name,
        'NotImplemented',
      )
    if (this.#text.trim() !== '')
      throw invalid(`the content of ${this.#name}`, 'elements', this.#text.trim(), 'MalformedXML')
    return this
  }

  all(name: string, { min = 0, max = Number.POSITIVE_INFINITY } = {}): Element[] {
    const all = this.#children.filter((child) => child.#name === name)
    if (all.length < min || all.length > max)
      throw invalid(
        `the number of ${name} in ${this.#name}`,
        all.length < min ? `at least ${min}` : `at most ${max}`,
        all.length,
        'MalformedXML',
      )
    return all
  }

  child(name: string): Element | undefined {
    return this.all(name, { max: 1 })[0]
  }

  texts(name: string, count?: { min?: number; max?: number }): string[] {
    return this.all(name, count).map((child) => {
      if (child.#children.length > 0)
        throw new ObjectError('MalformedXML', `${name} must contain only text, but has elements`)
      return child.#text
    })
  }

  text(name: string): string | undefined {
    return this.texts(name, { max: 1 })[0]
  }

  required(name: string): string {
    return this.texts(name, { min: 1, max: 1 })[0] as string
  }

  integer(name: string, min = 0): number | undefined {
    return parseInteger(name, this.text(name)?.trim(), min)
  }

  /** Returns the content in the form that `xmlDocument` takes. */
  toFields(): Fields {
    const fields: Record<string, Value[]> = {}
    for (const child of this.#children) {
      fields[child.#name] = [
        ...(fields[child.#name] ?? []),
        child.#children.length === 0 ? child.#text : child.toFields(),
      ]
    }
    return fields
  }
}
