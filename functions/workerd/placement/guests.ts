/**
 * Another host may send a request to an instance here, because that instance runs the D1 database
 * which the request will query (placement.ts). This file takes such requests, the *guests*. Their
 * headers name the caller, so only a host may connect: it proves that with the key of the
 * function's cluster.
 */
import { createHmac, timingSafeEqual } from 'node:crypto'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { HttpServer, type HttpServerParts } from '../../../hosting/http/http-server.ts'
import type { WorkerdChild } from '../child.ts'

export interface Greeting {
  readonly head: string
  /**
   * The receiving host answers with this, to prove that it has the key too. No request is sent
   * before.
   */
  readonly proof: string
}

/**
 * In an answer to a guest, this header holds the counts of the request's database queries as JSON
 * (`Usage` in query-counts.ts), or DECLINED if the instance has not run the request.
 */
export const REPORT_HEADER = 'x-raft-p2p-queries'
export const DECLINED = 'declined'
const GUEST_SOCKET = 'guest'

export function greetingOf(key: string, address: string): Greeting {
  const signed = (role: string): string =>
    createHmac('sha256', key).update(`raft-p2p ${role} ${address}`).digest('hex')
  return { head: `GET /guest/${signed('guest')} HTTP/1.1\r\n\r\n`, proof: signed('owner') }
}

/**
 * Returns the function for `Membership.dialGuest`. `prepare` runs before a guest gets its proof.
 * The server closes when the process ends.
 */
export async function serveGuests(
  child: WorkerdChild,
  greeting: Greeting,
  prepare: () => Promise<unknown>,
  request: HttpServerParts['request'],
): Promise<(head: string, near: Socket) => Promise<Socket | null>> {
  const path = join(child.folder.shortPath, GUEST_SOCKET)
  const { server } = new HttpServer({
    request,
    upgrade: (_, socket) => socket.destroy(),
    handOverFor: () => null,
    keepsCallers: true,
  })
  await once(server.listen(path), 'listening')
  server.on('error', () => {})
  void child.ended.then(() => server.close())
  return async (head, near) => {
    const found = Buffer.from(head)
    const wanted = Buffer.from(greeting.head)
    if (found.length !== wanted.length || !timingSafeEqual(found, wanted)) return null
    await prepare()
    const far = connect(path)
    await once(far, 'connect')
    near.write(greeting.proof)
    return far
  }
}
