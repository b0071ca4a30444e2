/** Two projects as they are written for Cloudflare. Nothing in them knows raft-p2p. */
import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT, temporaryDirectory } from '../../../support/process/harness.ts'
import { type ProjectFiles, writeFiles } from '../../../support/project-files.ts'

/** A folder with these files, whose packages are those of this checkout. */
export function projectOf(files: ProjectFiles): string {
  const folder = writeFiles(temporaryDirectory(), files)
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'))
  return folder
}

export const HONO_APP: ProjectFiles = {
  'wrangler.jsonc': `{
    "$schema": "node_modules/wrangler/config-schema.json",
    "name": "notes",
    "main": "src/index.tsx",
    "compatibility_date": "2026-01-15",
    "compatibility_flags": ["nodejs_compat"],
    "observability": { "enabled": true },
    // Bindings
    "vars": { "SITE": { "title": "Notes" } },
    "secrets": { "required": ["COOKIE_KEY"] },
    "kv_namespaces": [{ "binding": "NOTES", "id": "0f2ac74b498b48028cb68387c421e279" }],
    "assets": { "directory": "./public", "binding": "ASSETS" },
    "triggers": { "crons": ["* * * * *", "0 3 * * 2-6"] },
  }`,
  'tsconfig.json': {
    compilerOptions: {
      jsx: 'react-jsx',
      jsxImportSource: 'hono/jsx',
      paths: { '@/*': ['./src/*'] },
    },
  },
  'src/pages.tsx': `export const Login = () => (
    <form method="post" action="/login"><input name="user" /><button>Log in</button></form>
  )
  export const Home = ({ title, user, files }: { title: string; user: string; files: string[] }) => (
    <html>
      <head><link rel="stylesheet" href="/style.css" /><script src="/app.js" defer /></head>
      <body>
        <h1>{title} of {user}</h1>
        <form method="post" action="/files" enctype="multipart/form-data">
          <input type="file" name="file" /><button>Upload</button>
        </form>
        <ul>{files.map((file) => <li>{file}</li>)}</ul>
        <p id="events" /><p id="socket" />
      </body>
    </html>
  )`,
  'src/index.tsx': `import { Hono } from 'hono'
  import { upgradeWebSocket } from 'hono-4/cloudflare-workers'
  import { getSignedCookie, setSignedCookie } from 'hono/cookie'
  import { streamSSE } from 'hono/streaming'
  import { Home, Login } from '@/pages'

  type Bindings = { NOTES: KVNamespace; ASSETS: Fetcher; SITE: { title: string }; COOKIE_KEY: string }
  const app = new Hono<{ Bindings: Bindings }>()

  app.get('/fail', () => { throw new Error('on purpose') })
  app.get('/login', (c) => c.html(<Login />))
  app.post('/login', async (c) => {
    const { user } = await c.req.parseBody<{ user: string }>()
    await setSignedCookie(c, 'user', user, c.env.COOKIE_KEY, { path: '/', httpOnly: true })
    return c.redirect('/')
  })
  app.get('/', async (c) => {
    const user = await getSignedCookie(c, c.env.COOKIE_KEY, 'user')
    if (!user) return c.redirect('/login')
    const { keys } = await c.env.NOTES.list<{ size: number }>({ prefix: 'files/' })
    const files = keys.map(({ name, metadata }) => name + ' ' + metadata?.size)
    return c.html(<Home title={c.env.SITE.title} user={user} files={files} />)
  })
  app.post('/files', async (c) => {
    const { file } = await c.req.parseBody<{ file: File }>()
    await c.env.NOTES.put('files/' + file.name, file.stream(), { metadata: { size: file.size } })
    return c.redirect('/', 303)
  })
  app.put('/notes/:name', async (c) => {
    await c.env.NOTES.put(c.req.param('name'), await c.req.text(), { expirationTtl: 3600 })
    return c.body(null, 204)
  })
  app.get('/notes/:name', async (c) => c.text((await c.env.NOTES.get(c.req.param('name'))) ?? ''))
  app.get('/events', (c) => streamSSE(c, async (stream) => {
    for (const data of ['one', 'two', 'three']) {
      await stream.writeSSE({ data })
      await stream.sleep(20)
    }
  }))
  app.get('/socket', upgradeWebSocket(() => ({
    onMessage: (event, socket) => socket.send('echo ' + event.data),
  })))
  app.get('/theme', (c) => c.env.ASSETS.fetch(new URL('/style.css', c.req.url)))
  app.get('/favicon.ico', (c) => c.body(null, 204))

  export default {
    fetch: app.fetch,
    async scheduled(controller, env, ctx) {
      ctx.waitUntil(env.NOTES.put('tick ' + controller.cron, String(controller.scheduledTime)))
    },
  } satisfies ExportedHandler<Bindings>`,
  'public/style.css': 'h1 { color: rgb(0, 128, 0) }',
  'public/app.js': `const source = new EventSource('/events')
  source.onmessage = ({ data }) => {
    document.querySelector('#events').append(data + ' ')
    if (data === 'three') source.close()
  }
  const socket = new WebSocket(location.origin.replace('http', 'ws') + '/socket')
  socket.onopen = () => socket.send('hello')
  socket.onmessage = ({ data }) => document.querySelector('#socket').append(data)`,
}

export const ITTY_APP: ProjectFiles = {
  'wrangler.toml': `name = "todos"
  main = "src/index.js"
  compatibility_date = "2024-05-12"
  routes = [{ pattern = "Todos.example.com", custom_domain = true }]

  [vars]
  LIMIT = 3

  [[kv_namespaces]]
  binding = "TODOS"`,
  'src/index.js': `import { AutoRouter, error, withContent } from 'itty-router'
  const router = AutoRouter()
  router
    .put('/todos/:id', withContent, async ({ id, content }, env) => {
      await env.TODOS.put(id, JSON.stringify(content))
      return { id, limit: env.LIMIT }
    })
    .get('/todos/:id', async ({ id }, env) => (await env.TODOS.get(id, 'json')) ?? error(404))
  export default router`,
}
