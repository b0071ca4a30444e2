/**
 * gRPC server reflection, with which tools such as grpcurl need no proto file. It describes one
 * file with all messages of schema.ts, and one file for each service of the method table. It is
 * loaded at its first use.
 */
import descriptor from 'protobufjs/ext/descriptor.js'
import type { Method, Streaming } from './rpc.ts'
import { type Requests, root } from './schema.ts'

const MESSAGES_FILE = 'messages.proto'
const NOT_FOUND = { errorResponse: { errorCode: 5, errorMessage: 'no such file or symbol' } }

type Request = Requests['ReflectionRequest']

/**
 * Returns the handler that describes these methods. Their keys are gRPC paths such as
 * `/etcdserverpb.KV/Range`.
 */
export function reflectionOf(methods: ReadonlyMap<string, Method>): Streaming<Request> {
  const services = servicesOf(methods)
  const messages = encodeFile({ ...root.toDescriptor('proto3').file[0], name: MESSAGES_FILE })
  /** Maps each file name and symbol to its encoded file, followed by the file that it imports. */
  const files = new Map([[MESSAGES_FILE, [messages]]])
  for (const { name } of root.nestedArray) files.set(name, [messages])
  for (const [service, method] of services) {
    const dot = service.lastIndexOf('.')
    const file = encodeFile({
      name: `${service}.proto`,
      package: service.slice(0, dot),
      dependency: [MESSAGES_FILE],
      service: [{ name: service.slice(dot + 1), method }],
    })
    files.set(service, [file, messages]).set(`${service}.proto`, [file, messages])
    for (const { name } of method) files.set(`${service}.${name}`, [file, messages])
  }
  const answer = (request: Request): object => {
    if (request.kind === 'listServices')
      return { listServicesResponse: { service: [...services.keys()].map((name) => ({ name })) } }
    if (request.kind === 'allExtensionNumbersOfType')
      return { allExtensionNumbersResponse: { baseTypeName: request.allExtensionNumbersOfType } }
    const name = request.fileByFilename || request.fileContainingSymbol
    // A nested symbol, such as `Compare.Target`, is in the file of its message.
    const found = files.get(name) ?? files.get(name.replace(/\..*/, ''))
    return found ? { fileDescriptorResponse: { fileDescriptorProto: found } } : NOT_FOUND
  }
  return async (rpc, requests) => {
    for await (const request of requests) rpc.send({ originalRequest: request, ...answer(request) })
  }
}

/** Returns the descriptors of the methods, by the full name of their service. */
function servicesOf(methods: ReadonlyMap<string, Method>): Map<string, { name: string }[]> {
  const services = new Map<string, { name: string }[]>()
  for (const [path, { request, response, streaming, isBidirectional }] of methods) {
    const [, service = '', name = ''] = path.split('/')
    const method = {
      name,
      inputType: request.fullName,
      outputType: response.fullName,
      clientStreaming: isBidirectional,
      serverStreaming: streaming !== undefined,
    }
    services.getOrInsert(service, []).push(method)
  }
  return services
}

function encodeFile(file: object): Uint8Array {
  return descriptor.FileDescriptorProto.encode({ ...file, syntax: 'proto3' }).finish()
}
