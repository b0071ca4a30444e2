/** A Pages project, with the answers that `wrangler pages dev` of wrangler 4.173 gives for it. */
import type { ProjectFiles } from './project-files.ts'

const says = (text: string, method = ''): string =>
  `export const onRequest${method} = ({ params }) => new Response('${text} ' + JSON.stringify(params))\n`

export const PAGES_FILES: ProjectFiles = {
  ...Object.fromEntries(
    'index.html 404.html a.html b/index.html b/404.html admin/key.txt open/file.txt'
      .split(' ')
      .map((name) => [`public/${name}`, name]),
  ),
  'public/_redirects': '/old /a 301\n/go/* /b/:splat',
  'public/_headers': '/a\n  Referrer-Policy: no-referrer',
  'functions/api/index.ts': says('index'),
  'functions/api/both.js': says('any') + says('post', 'Post'),
  'functions/api/only.js': says('put', 'Put'),
  'functions/api/users/me.js': says('me'),
  'functions/api/users/[id].tsx': says('user', 'Get'),
  'functions/api/users/[id]/[from]-[to].json.js': says('span'),
  'functions/files/[[path]].js': says('files'),
  'functions/files/[one].js': says('one'),
  'functions/@[name].js': says('at'),
  'functions/api/helper.js': 'export const word = "helped"',
  'functions/api/env.js': `import { word } from './helper.js'
    export const onRequest = ({ env }) => new Response([word, env.CF_PAGES].join())`,
  'functions/api/page.js': `export const onRequest = ({ env, request }) =>
    env.ASSETS.fetch(new URL('/a', request.url))`,
  'functions/api/rewrite.js': `export const onRequest = ({ next }) => next('/b/')`,
  'functions/admin/_middleware.js': `export const onRequest = ({ request, next }) =>
    request.url.endsWith('?ok') ? next() : new Response('log in', { status: 401 })`,
  'functions/open/_middleware.js': `export function onRequest(context) {
    context.passThroughOnException()
    throw new Error('broken')
  }`,
  'functions/chain/_middleware.js': `export const onRequest = [
    ({ next }) => next().catch((error) => new Response(error.message, { status: 503 })),
    async (context) => {
      context.data = { seen: [context.functionPath, await context.request.text()] }
      return context.next()
    }]`,
  'functions/chain/[a]/_middleware.js': `export const onRequestPost = ({ data, params, next }) =>
    data.seen.push(params.a) && next()`,
  'functions/chain/[a]/end.js': `export const onRequest = async ({ data, request, functionPath }) =>
    new Response([data.seen, functionPath, await request.text()].join())`,
  'functions/chain/throws.js': `export function onRequest() { throw new Error('caught') }`,
  'functions/plugged/_middleware.js': `export { onRequest } from 'plugin'`,
  'node_modules/plugin/index.js': `export { onRequest } from 'assets:./files'`,
  'node_modules/plugin/files/own.txt': 'of the plugin',
}

/** The text after the status is the location or the body. */
export const PAGES_ANSWERS = `GET / 200 index.html
GET /index.html 308 /
GET /a 200 a.html
GET /a.html?x=1 308 /a?x=1
GET /a/ 308 /a
GET /b 308 /b/
GET /b/index 308 /b/
GET /b/none 404 b/404.html
GET /none 404 404.html
POST /a 405
POST /none 405
GET /old 301 /a
GET /go/x 302 /b/x
GET /api 200 index {}
GET /api/ 200 index {}
GET /api/both 200 any {}
POST /api/both/ 200 post {}
PUT /api/only 200 put {}
GET /api/only 404 404.html
GET /api/helper 404 404.html
GET /api/users/me 200 me {}
GET /api/users/a%20b 200 user {"id":"a%20b"}
POST /api/users/7 405
GET /api/users/7/1-2-3.json 200 span {"id":"7","from":"1-2","to":"3"}
GET /files 200 files {}
GET /files/a 200 one {"one":"a"}
GET /files/a/b.txt/ 200 files {"path":["a","b.txt"]}
GET /filesystem 404 404.html
GET /@ada 200 at {"name":"ada"}
GET /api/env 200 helped,1
GET /api/page 200 a.html
GET /api/rewrite 200 b/index.html
GET /admin 401 log in
GET /admin/key.txt 401 log in
GET /admin//key.txt 401 log in
GET /admin/key.txt?ok 200 admin/key.txt
GET /administer 404 404.html
GET /open/file.txt 200 open/file.txt
GET /chain/x/end 200 /chain,,/chain/x/end,
POST /chain/x/end 200 /chain,sent,x,/chain/x/end,sent
GET /chain/throws 503 caught
GET /plugged/own.txt 200 of the plugin`

/** Makes the request of each line, and returns the lines with the answers that came. */
export async function answersOf(origin: string, lines: string): Promise<string> {
  const found: string[] = []
  for (const line of lines.split('\n')) {
    const [method = '', path] = line.split(' ')
    const body = method === 'GET' ? null : 'sent'
    const answer = await fetch(origin + path, { method, body, redirect: 'manual' })
    const text = await answer.text()
    found.push(
      `${method} ${path} ${answer.status} ${answer.headers.get('location') ?? text}`.trim(),
    )
  }
  return found.join('\n')
}
