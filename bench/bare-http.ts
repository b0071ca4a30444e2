/**
 * The yardstick of the HTTP cases: a node:http server that checks and stores nothing. It prints its
 * port.
 */
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { VALUE_BYTES } from './cases.ts'

const VALUE = 'x'.repeat(VALUE_BYTES)

const server = createServer((request, response) => {
  if (request.method === 'GET') response.end(VALUE)
  else request.on('end', () => response.end('{}')).resume()
})
server.listen(0, '127.0.0.1', () => console.log((server.address() as AddressInfo).port))
