/**
 * Turns a declaration into what a caller sees of it: its signature and docstring, and those of its
 * public members.
 */
import * as ts from 'typescript/ast'
import { NodeBuilderFlags, type Symbol as TsSymbol } from 'typescript/sync'
import { descendants, docstringOf, present, type Source } from './source.ts'

export interface Declared {
  readonly name: string
  readonly signature: string
  readonly docstring: string
  /** `file:line`, for a contributor. */
  readonly place: string
  readonly isCallable: boolean
  /** An interface or an alias: its name and its members may say all. */
  readonly isType: boolean
  readonly members: readonly Declared[]
  /** The types that the signature names. */
  readonly mentions: readonly TsSymbol[]
}

type Member = ts.Node & {
  readonly name?: ts.Node
  readonly modifiers?: readonly ts.Node[]
  readonly typeParameters?: readonly ts.Node[]
  readonly parameters?: readonly ts.ParameterDeclaration[]
  readonly postfixToken?: ts.Node
  readonly type?: ts.Node
  readonly heritageClauses?: readonly ts.HeritageClause[]
  readonly members?: readonly Member[]
}

const LINE_CHARS_MAX = 80
const TYPE_FORMAT =
  NodeBuilderFlags.NoTruncation | NodeBuilderFlags.UseSingleQuotesForStringLiteralType

export function declared(source: Source, node: Member): Declared {
  const name = node.name?.getText() ?? 'constructor'
  const file = node.getSourceFile()
  const line = file.text.slice(0, node.getStart()).split('\n').length
  const shown = [
    ...(node.typeParameters ?? []),
    ...basesOf(node),
    ...(node.parameters?.flatMap(({ type }) => type ?? []) ?? []),
    ...(node.type === undefined || isComputed(node) ? [] : [node.type]),
  ]
  return {
    name,
    signature: signatureOf(source, node, name),
    docstring: docstringOf(ts.isVariableDeclaration(node) ? node.parent.parent : node),
    place: `${file.fileName}:${line}`,
    isCallable: node.parameters !== undefined && !ts.isGetAccessorDeclaration(node),
    isType: ts.isInterfaceDeclaration(node) || ts.isTypeAliasDeclaration(node),
    members: (node.members ?? []).filter(isPublic).map((member) => declared(source, member)),
    mentions: shown.flatMap((part) => mentionsIn(source, part)),
  }
}

/** `@internal` marks what other files of the package need, and users do not. */
function isPublic(member: Member): boolean {
  const name = member.name?.getText() ?? ''
  const isPrivate = member.modifiers?.some(({ kind }) => kind === ts.SyntaxKind.PrivateKeyword)
  if (isPrivate || name.startsWith('#') || docstringOf(member).includes('@internal')) return false
  // Most classes come from a function such as `connect`, or are thrown.
  if (ts.isConstructorDeclaration(member)) return docstringOf(member) !== ''
  // The name of an error is that of its class.
  if (name === 'name' && member.modifiers?.[0]?.kind === ts.SyntaxKind.OverrideKeyword) return false
  return !isImplementationOfOverloads(member)
}

function isImplementationOfOverloads(member: Member): boolean {
  if (!ts.isMethodDeclaration(member) || member.body === undefined) return false
  const { members = [] }: Member = member.parent
  return members.some((one) => one !== member && one.name?.getText() === member.name.getText())
}

function basesOf({ heritageClauses = [] }: Member): ts.Node[] {
  return heritageClauses.filter(({ token }) => token === ts.SyntaxKind.ExtendsKeyword)
}

/**
 * The type is derived with `typeof` or `Other['name']`, from something that a reader cannot look
 * up.
 */
function isComputed({ type, typeParameters, parameters }: Member): boolean {
  if (type === undefined || typeParameters !== undefined || parameters !== undefined) return false
  return descendants(type).some((one) => ts.isTypeQueryNode(one) || ts.isIndexedAccessTypeNode(one))
}

function signatureOf(source: Source, node: Member, name: string): string {
  const generics = node.typeParameters?.map((one) => one.getText()).join(', ')
  const head = generics === undefined ? name : `${name}<${generics}>`
  if (ts.isTypeAliasDeclaration(node)) {
    if (isComputed(node)) return `type ${name} = ${broken(typeOf(source, node))}`
    return node.getText().replace(/^export /, '')
  }
  if (node.members !== undefined) {
    const keyword = ts.isClassDeclaration(node) ? 'class' : 'interface'
    return [keyword, head, ...basesOf(node).map((one) => one.getText())].join(' ')
  }
  const optional = node.postfixToken?.kind === ts.SyntaxKind.QuestionToken ? '?' : ''
  if (node.parameters === undefined || ts.isGetAccessorDeclaration(node)) {
    const type = typeOf(source, node)
    return `${name}${optional}: ${optional === '' ? type : type.replace(/ \| undefined$/, '')}`
  }
  const parameters = node.parameters.map((parameter) => parameterOf(source, parameter))
  const call = `${head}${optional}(${parameters.join(', ')})`
  return ts.isConstructorDeclaration(node) ? call : `${call}: ${returnTypeOf(source, node)}`
}

function parameterOf(source: Source, parameter: ts.ParameterDeclaration): string {
  // A destructured parameter has no name: one of the type `NodeHooks` is called `hooks`.
  const ofType = /[A-Z][a-z]+$/.exec(parameter.type?.getText() ?? '')?.[0].toLowerCase()
  const name = ts.isIdentifier(parameter.name) ? parameter.name.text : (ofType ?? 'options')
  const rest = parameter.dotDotDotToken === undefined ? '' : '...'
  const given = parameter.initializer?.getText()
  const optional = parameter.questionToken !== undefined || given === '{}' ? '?' : ''
  const usual = given === undefined || given === '{}' ? '' : ` = ${given}`
  return `${rest}${name}${optional}: ${typeOf(source, parameter)}${usual}`
}

/** As written; the compiler fills in one that is inferred or computed. */
function typeOf({ checker }: Source, node: Member): string {
  if (node.type !== undefined && !isComputed(node)) return oneLine(node.type)
  const type = present(checker.getTypeAtLocation(node), `the type of ${node.getText()}`)
  const expand = ts.isTypeAliasDeclaration(node) ? NodeBuilderFlags.InTypeAlias : 0
  return checker.typeToString(type, undefined, TYPE_FORMAT | expand)
}

function returnTypeOf({ checker }: Source, node: Member): string {
  if (node.type !== undefined) return oneLine(node.type)
  const signature = present(checker.getSignatureFromDeclaration(node), node.getText())
  const type = present(checker.getReturnTypeOfSignature(signature), node.getText())
  return checker.typeToString(type, undefined, TYPE_FORMAT)
}

/** The compiler prints a type on one line. A long one gets a line for each property or tuple. */
function broken(type: string): string {
  if (type.length <= LINE_CHARS_MAX) return type
  return type.replace(/ (?=readonly \w+\??:|\| readonly \[)/g, '\n  ').replace(/; }$/, ';\n}')
}

function oneLine(type: ts.Node): string {
  return type
    .getText()
    .replace(/\breadonly (?=\w+\??:)/g, '')
    .replace(/(?<![{(<,/|])\n *(?=[\w/])/g, '; ')
    .replace(/\s+/g, ' ')
}

function mentionsIn(source: Source, type: ts.Node): TsSymbol[] {
  const names = descendants(type).flatMap((node): ts.Node[] => {
    if (ts.isTypeReferenceNode(node)) return [node.typeName]
    return ts.isExpressionWithTypeArguments(node) ? [node.expression] : []
  })
  const symbols = source.checker.getSymbolAtLocation(names)
  return symbols.flatMap((symbol) => (symbol === undefined ? [] : source.originOf(symbol)))
}
