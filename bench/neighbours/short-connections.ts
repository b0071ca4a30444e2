/**
 * The noisy neighbour that opens a connection for each request, as scripts that call curl do. It
 * reads one key through etcd's JSON gateway.
 */
import { request } from 'node:http'

const CLIENTS = 256

function getOnce(url: string, body: string): Promise<unknown> {
  return new Promise((resolve, reject) => {
    request(`${url}/v3/kv/range`, { method: 'POST', agent: false }, (response) => {
      const { statusCode } = response.resume()
      if (statusCode === 200) response.on('end', resolve)
      else reject(new Error(`a get must answer with HTTP status 200, but got ${statusCode}`))
    })
      .on('error', reject)
      .end(body)
  })
}

export async function getWithoutKeepAlive(
  url: string,
  key: Buffer,
  getsEach: number,
): Promise<string> {
  const body = JSON.stringify({ key: key.toString('base64') })
  const clients = Array.from({ length: CLIENTS }, async () => {
    for (let done = 0; done < getsEach; done++) await getOnce(url, body)
  })
  await Promise.all(clients)
  return `${CLIENTS * getsEach} connections`
}
