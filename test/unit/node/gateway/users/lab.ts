/** A gateway that has named users, and a client of each API for each of them. */
import { type Client, connect } from '../../../../../client/node.ts'
import type { GrantedKeys } from '../../../../../protocol/users.ts'
import { http, TOKENS } from '../../../../support/gateway-lab.ts'
import { closeEtcd, openEtcd } from '../etcd/lab.ts'

const clients: Client[] = []

export async function openUsers(...[options, tls]: Parameters<typeof openEtcd>) {
  const lab = await openEtcd({ requireToken: true, ...options }, tls)
  lab.service.machine.useLevel(3)
  const status = lab.service.status.bind(lab.service)
  lab.service.status = () => ({
    ...status(),
    featureLevel: 3,
    keys: 12345,
    state: { bytes: 12345, bytesMax: 99999 },
  })
  const callerWith = async (token: string) => {
    const db = await connect(`${tls ? 'wss' : 'ws'}://127.0.0.1:${lab.port}`, {
      token,
      followLeader: false,
      ...(tls && { tls: { ca: tls.ca as string } }),
    })
    clients.push(db)
    /** `line` is such as `GET /v1/kv`. */
    const send = (line: string, body?: unknown, headers = {}) => {
      const [method = '', path = ''] = line.split(' ')
      return http(lab, path, {
        method,
        headers: { authorization: `Bearer ${token}`, ...headers },
        ...(body !== undefined && { body: JSON.stringify(body) }),
      })
    }
    return { token, db, send, grpc: Object.assign(lab.connect(), { headers: { token } }) }
  }
  const admin = await callerWith(TOKENS.admin)
  const manage = (action: string, args: object) =>
    admin.db.admin(`users.${action}`, args) as Promise<{ token: string }>
  const add = async (name: string, grants: { read?: GrantedKeys[]; write?: GrantedKeys[] } = {}) =>
    callerWith((await manage('add', { name, ...grants })).token)
  return { ...lab, admin, manage, add, callerWith }
}

export async function closeUsers(): Promise<void> {
  for (const client of clients.splice(0)) client.close()
  await closeEtcd()
}

/** Resolves with `done`, or with the code of the error. */
export function outcomeOf(call: PromiseLike<unknown>): PromiseLike<string> {
  return call.then(
    () => 'done',
    (error) => error.code,
  )
}
