/**
 * Writes the XML of answers, and reads that of requests. Text is kept exactly: nothing is trimmed
 * or converted.
 */
import { parseXml, XmlElement, XmlText } from '@rgrove/parse-xml'
import { invalid, ObjectError } from '../errors.ts'
import { parseInteger } from './values.ts'

type Value = string | number | boolean | null | undefined | Fields | readonly Value[]

/** Each field is an element, a list repeats it, and null or undefined leaves it out. */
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
/** This bounds the time of parsing. A list of 10,000 parts with checksums has 80,000 tags. */
const TAGS_MAX = 100_000

export function xmlDocument(root: string, fields: Fields): string {
  return `${DECLARATION}<${root}${root === 'Error' ? '' : NAMESPACE}>${contentOf(fields)}</${root}>`
}

function contentOf(value: NonNullable<Value>): string {
  if (typeof value !== 'object')
    return `${value}`.replace(
      /[&<>"\p{Cc}]/gu,
      (char) => ENTITIES[char] ?? `&#${char.charCodeAt(0)};`,
    )
  let text = ''
  for (const [name, field] of Object.entries(value)) {
    for (const one of Array.isArray(field) ? field : [field]) {
      if (one !== null && one !== undefined) text += `<${name}>${contentOf(one)}</${name}>`
    }
  }
  return text
}

/** An element of a request. Its methods throw ObjectError. */
export class Element {
  readonly #element: XmlElement

  constructor(element: XmlElement) {
    this.#element = element
  }

  static parse(bytes: Uint8Array, root: string): Element {
    let parsed: XmlElement | null
    try {
      const text = new TextDecoder('utf-8', { fatal: true }).decode(bytes)
      if (text.split('<', TAGS_MAX + 1).length > TAGS_MAX)
        throw new Error(`it has more than ${TAGS_MAX} tags`)
      parsed = parseXml(text).root
    } catch (error) {
      throw new ObjectError(
        'MalformedXML',
        `the body must be a ${root} in XML, but is not: ${(error as Error).message.split('\n', 1)[0]?.slice(0, 200)}`,
      )
    }
    if (parsed?.name !== root) throw invalid('the root element', root, parsed?.name, 'MalformedXML')
    return new Element(parsed)
  }

  get #children(): XmlElement[] {
    return this.#element.children.filter((child) => child instanceof XmlElement)
  }

  /** Refuses text, and children with other names, so that no setting is silently ignored. */
  only(...names: readonly string[]): this {
    const other = this.#children.find(({ name }) => !names.includes(name))
    if (other !== undefined)
      throw invalid(
        `an element of ${this.#element.name}`,
        `one of ${names.join(', ')}`,
        other.name,
        'NotImplemented',
      )
    const text = this.#element.children.find(
      (child): child is XmlText => child instanceof XmlText && child.text.trim() !== '',
    )
    if (text !== undefined)
      throw invalid(`the content of ${this.#element.name}`, 'elements', text.text, 'MalformedXML')
    return this
  }

  all(name: string, { min = 0, max = Number.POSITIVE_INFINITY } = {}): Element[] {
    const all = this.#children.filter((child) => child.name === name)
    if (all.length < min || all.length > max)
      throw invalid(
        `the number of ${name} in ${this.#element.name}`,
        all.length < min ? `at least ${min}` : `at most ${max}`,
        all.length,
        'MalformedXML',
      )
    return all.map((child) => new Element(child))
  }

  child(name: string): Element | undefined {
    return this.all(name, { max: 1 })[0]
  }

  texts(name: string, count?: { min?: number; max?: number }): string[] {
    return this.all(name, count).map((child) => {
      if (child.#children.length > 0)
        throw new ObjectError('MalformedXML', `${name} must contain only text, but has elements`)
      return child.#element.text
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
      const element = new Element(child)
      fields[child.name] = [
        ...(fields[child.name] ?? []),
        element.#children.length === 0 ? child.text : element.toFields(),
      ]
    }
    return fields
  }
}
