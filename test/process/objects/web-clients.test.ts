// timeout: 400 s
// long
/** Links, forms and policies as boto3, aws-sdk 2, Bun, mc and Chromium make and use them. */
import { createServer } from 'node:http'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { listenOnLoopback } from '../../../base/streams.ts'
import { closeBrowser, hasBrowser, openPage } from '../../support/browser.ts'
import { freePort } from '../../support/free-port.ts'
import { DiskCluster, removeAll } from '../../support/process/disk-cluster.ts'
import { runtimeCommand } from '../../support/process/harness.ts'
import { endpointOf, raw } from '../../support/process/s3-cluster.ts'
import { areInstalled } from '../etcd/programs.ts'
import { exampleOf, nginxInstalled, startNginx } from '../gateway/nginx.ts'
import { outputOf, startProgram } from './s3-programs.ts'

const cluster = await DiskCluster.of([{}])
const endpoint = await endpointOf(cluster.n(1))
const testWith = (program: string) => (areInstalled(program) ? test : test.skip)
const run = (command: readonly string[], at = endpoint) =>
  outputOf(startProgram(command, at, cluster.credentials))
test.after(() => closeBrowser().then(removeAll))

async function upload(link: string, headers = {}): Promise<void> {
  assert.ok(link.startsWith(`${endpoint}/`), link)
  const answer = await fetch(link, { method: 'PUT', body: Buffer.from('data'), headers })
  assert.is(answer.status, 200, await answer.text())
}

test('a link of Bun with a type', async () => {
  const script = `console.log(Bun.s3.presign('bun', { endpoint: '${endpoint}', bucket: 'bucket', method: 'PUT', type: 'image/png', acl: 'public-read' }))`
  await upload(await run(['DO_NOT_TRACK=1', `${runtimeCommand('bun')[0]}`, '-e', script]))
  assert.is(`${(await raw(endpoint, null, { path: '/bucket/bun' })).body}`, 'data')
})

testWith('aws-sdk-2')('links of aws-sdk 2 with a type, an ACL and metadata', async () => {
  for (const version of ['s3', 'v4']) {
    const script = `const s3 = new (require('aws-sdk/clients/s3'))({ endpoint: '${endpoint}', s3ForcePathStyle: true, signatureVersion: '${version}' })
      console.log(s3.getSignedUrl('putObject', { Bucket: 'bucket', Key: '${version} é+', ContentType: 'image/png', ACL: 'public-read', Metadata: { Owner: 'a b' } }))`
    const link = await run(['aws-sdk-2', '-e', script])
    for (const sent of [{}, { 'content-type': 'image/png', 'x-amz-acl': 'public-read' }]) {
      await upload(link, sent)
      const { body, headers } = await raw(endpoint, null, {
        path: `/bucket/${version}%20%C3%A9%2B`,
      })
      assert.equal(
        [`${body}`, headers['content-type'], headers['x-amz-meta-owner']],
        ['data', 'image/png', 'a b'],
      )
    }
  }
})

testWith('minio-client')('mc: ready, anonymous and ilm', async () => {
  const alias = `MC_HOST_s=${endpoint.replace('//', `//tester:${cluster.credentials?.secretAccessKey}@`)}`
  const mc = (line: string) =>
    run([alias, `MC_HOST_anybody=${endpoint}`, 'minio-client', ...line.split(' ')])
  const keys = ['a/1', 'b/1', 'c/1']
  const seen = () =>
    Promise.all(
      keys.map(async (key) => (await raw(endpoint, null, { path: `/bucket/${key}` })).status),
    )
  for (const key of keys) await cluster.put(key, 1)
  await mc('ilm rule add s/bucket --prefix tmp/ --expire-days 7')
  assert.match(await mc('ilm rule ls s/bucket'), 'tmp/')
  assert.match(await mc('ready s'), 'is ready')
  for (const prefix of ['a', 'b/']) await mc(`anonymous set download s/bucket/${prefix}`)
  assert.equal(await seen(), [200, 200, 403])
  assert.match(await mc('anonymous get s/bucket/a'), '`download`')
  assert.is(await mc('cat anybody/bucket/a/1'), 'a')
  await mc('anonymous set none s/bucket/a')
  assert.equal(await seen(), [403, 200, 403])
})

const BOTO3 = `import boto3, json, os, sys
from botocore.config import Config
s3 = boto3.client('s3', endpoint_url=os.environ['AWS_ENDPOINT_URL'], config=Config(signature_version=sys.argv[1] or None))
link = lambda method, key, **more: s3.generate_presigned_url(method, dict(Bucket='bucket', Key=key, **more))
print(json.dumps(dict(
  form=s3.generate_presigned_post('bucket', 'form/\${filename}', Conditions=[['content-length-range', 1, 10**7]]),
  put=link('put_object', 'link/é +.png', ContentType='image/png'),
  gets=[link('get_object', way + '/é +.png', ResponseContentDisposition='attachment; filename="a b"') for way in ['form', 'link']])))`
const IN_PAGE = `async ({ form, put, gets }) => {
  const text = crypto.randomUUID().repeat(150000)
  const [file, body] = [new File([text], 'é +.png', { type: 'image/png' }), new FormData()]
  for (const field of Object.entries({ ...form.fields, file })) body.append(...field)
  const [posted, stored] = [await fetch(form.url, { method: 'POST', body }), await fetch(put, { method: 'PUT', body: file })]
  const same = await Promise.all(gets.map(async (url) => (await (await fetch(url)).text()) === text))
  return [posted.status, posted.headers.get('location'), stored.status, stored.headers.has('etag'), ...same]
}`

for (const isProxied of [false, true]) {
  const missing = !hasBrowser
    ? 'no browser is'
    : isProxied && !nginxInstalled()
      ? 'nginx is not'
      : ''
  if (missing) console.log(`SKIP ${missing} installed here`)
  const inBrowser = missing ? test.skip : testWith('boto3-python')
  inBrowser(
    `Chromium uploads by boto3's forms and links${isProxied ? ', behind nginx' : ''}`,
    async () => {
      const app = createServer((_, response) => response.end('an app')).unref()
      const origin = `http://localhost:${await listenOnLoopback(app)}`
      const front = `127.0.0.1:${await freePort()}`
      const nginx =
        isProxied &&
        (await startNginx({
          servers: { s3: `listen ${front};\n${exampleOf('S3', new URL(endpoint).host)}` },
        }))
      const { page } = await openPage(origin)
      const at = isProxied ? `http://${front}` : endpoint
      const use = async (version: string) =>
        page.evaluate(`(${IN_PAGE})(${await run(['boto3-python', '-c', BOTO3, version], at)})`)
      try {
        await cluster.run(`bucket cors bucket ${origin.toUpperCase()}/`)
        for (const version of ['', 's3v4'])
          assert.equal(await use(version), [
            204,
            `${at}/bucket/form/%C3%A9%20%2B.png`,
            200,
            true,
            true,
            true,
          ])
        await cluster.run(`bucket cors bucket ${origin} --remove`)
        assert.match(await use('').then(String, String), 'Failed to fetch')
      } finally {
        if (nginx) await nginx.stop()
      }
    },
  )
}

test.run()
