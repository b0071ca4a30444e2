/**
 * Project folders as people have them. released-projects.test.ts compares their deploys with those
 * of the last release. A recorded folder must not change: add another one.
 */
import type { ProjectFiles } from '../../../support/project-files.ts'

export interface ProjectFolder {
  readonly files: ProjectFiles
  /** The folder within the project that is deployed. */
  readonly inner?: string
}

const SERVER = 'require("node:http").createServer().listen(3000)\n'
const HANDLER = 'export const onRequest = () => new Response()\n'
const WORKER = 'export default { fetch: () => new Response() }\n'
const HASH = '9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08'
const PAGES = { 'index.html': '<script src="app.js"></script>', 'app.js': '', 'a/b.html': '' }
const scripts = (scripts: object, more: object = {}): ProjectFiles => ({
  'package.json': { scripts, ...more },
})

/** Each of these is deployed as a site, as the assets of a Worker, and as the files of a server. */
const CONTENTS: Readonly<Record<string, ProjectFiles>> = {
  pages: { '404.html': '', 'img/café.png': '', '.well-known/security.txt': '', 'robots.txt': '' },
  'samples of secrets': {
    'version.txt': `${HASH}\n`,
    'app.sha256': HASH,
    'words.txt': 'one\nTheQuickBrownFoxJumpsOverTheLazyDogAndCatsA\n',
    'verify.txt': 'rXOxyZounnZasA8Z7oaD3c14JdjS9aKSWvsR1EbUSIQ',
    'bundle.txt': `main.${HASH.slice(32)}`,
    'files.json': [['app.js', HASH]],
    'pins.txt': 'RPI1 has 26 pins',
    'state.json': { current: 1, contexts: ['work'] },
    's3.html': `<pre>secret_access_key = ${HASH.slice(24)}</pre>`,
    's3.md': 'region = us-east-1\naws_access_key_id = KEY\naws_secret_access_key = SECRET\n',
    'tls.html': '<pre>-----BEGIN PRIVATE KEY-----\nMIIE...\n-----END PRIVATE KEY-----</pre>',
    'studio.env': Buffer.from('86168796f6d69636', 'hex'),
  },
  'an .htaccess for absent files': {
    '.htaccess': '<Files wp-config.php>\nRequire all denied\n</Files>\n',
    'cache/.htaccess': 'Deny from all\n',
  },
  'an .htaccess that allows images': {
    'up/.htaccess': 'Deny from all\n<FilesMatch "\\.png$">\nAllow from all\n</FilesMatch>\n',
    'up/a.png': '',
  },
  'guards for absent paths': {
    _headers: '/admin/*\n  Basic-Auth: ada:secret\n',
    _redirects: '/staff/* 200! Role=admin\n/old /a/b 301\n',
    'netlify.toml': '[build.environment]\nROLE = "web"\n',
    'staticwebapp.config.json': '{"routes":[{"route":"/api/*","allowedRoles":["admin"]}]}',
  },
  'names like those of project files': { '_header/logo.svg': '', '_header.txt': 'Welcome' },
  'a list of ignored files': {
    '.assetsignore': '# drafts\r\ndrafts/\r\n*.psd\r\ngone.txt\r\n!talk.key\r\n',
    'drafts/a.html': '',
    'logo.psd': '',
    'talk.key': '',
  },
  'rules of Netlify': { _redirects: '/api/* https://a.example/:splat 200\n/* /index.html 200\n' },
}

function inEachKind(what: string, files: ProjectFiles): [string, ProjectFolder][] {
  const all = { ...PAGES, ...files }
  const below = Object.entries(all).map(([name, content]) => [`www/${name}`, content])
  const wrangler = { 'wrangler.json': { name: 'a', assets: { directory: 'www' } } }
  return [
    [`a site with ${what}`, { files: all }],
    [`assets with ${what}`, { files: { ...Object.fromEntries(below), ...wrangler } }],
    [`a server with ${what}`, { files: { ...all, 'server.js': SERVER } }],
  ]
}

export const PROJECT_FOLDERS: Readonly<Record<string, ProjectFolder>> = {
  ...Object.fromEntries(Object.entries(CONTENTS).flatMap(([what, one]) => inEachKind(what, one))),
  'a site with a Procfile': { files: { ...PAGES, Procfile: 'web: node web.js', 'web.js': SERVER } },
  'a site with a Procfile for a folder': {
    files: {
      ...PAGES,
      Procfile: 'web: node heroku/run.js',
      'heroku/run.js': `require('./routes.js'); require('./login.json'); ${SERVER}`,
      'heroku/routes.js': '',
      'heroku/login.json': {},
    },
  },
  'a site with a Procfile for a missing file': { files: { ...PAGES, Procfile: 'web: node a.js' } },
  'a site with a Procfile for PHP': { files: { ...PAGES, Procfile: 'web: heroku-php-apache2' } },
  'a site with start:prod': {
    files: { ...PAGES, ...scripts({ 'start:prod': 'node web.js' }), 'web.js': SERVER },
  },
  'a site with pm2': {
    files: { ...PAGES, ...scripts({ start: 'pm2 start web.js' }), 'web.js': SERVER },
  },
  'a site with a preview script': {
    files: { ...PAGES, ...scripts({ start: 'serve .' }, { devDependencies: { serve: '1' } }) },
  },
  'a site with a generator': {
    files: { ...PAGES, ...scripts({ dev: 'node make.js' }), 'make.js': 'console.log(1)' },
  },
  'a site with an unbuilt server': { files: { ...PAGES, ...scripts({ start: 'node out/a.js' }) } },
  'a site with a package of Nuxt': {
    files: { ...PAGES, ...scripts({}, { dependencies: { nuxt: '3' } }) },
  },
  'a site with PHP behind an .htaccess': {
    files: { ...PAGES, 'inc/.htaccess': 'Deny from all', 'inc/db.php': '' },
  },
  "a server's public folder": {
    files: {
      'server.js': SERVER,
      'public/index.html': '',
      ...scripts({ start: 'node server.js' }),
    },
    inner: 'public',
  },
  'a built site': {
    files: { 'index.html': '', 'dist/index.html': '', ...scripts({ build: 'vite build' }) },
    inner: 'dist',
  },
  'a Pages project': { files: { 'public/index.html': '', 'functions/api.js': HANDLER } },
  'a Pages project with a server for tests': {
    files: { 'public/index.html': '', 'functions/api.js': HANDLER, 'server.js': SERVER },
  },
  'a Pages project with _worker.js': { files: { ...PAGES, '_worker.js': WORKER } },
  'a server with a start script': {
    files: { 'lib/a.js': SERVER, 'views/a.ejs': '', ...scripts({ start: 'node lib/a.js' }) },
  },
  'a server with only a Procfile': { files: { 'web.js': SERVER, Procfile: 'web: node web.js' } },
  'a server with its built pages': {
    files: { 'server.js': SERVER, 'dist/index.html': '', ...scripts({ build: 'vite build' }) },
  },
  'a server for Deno': {
    files: { 'main.ts': 'Deno.serve(() => new Response())', 'deno.json': {} },
  },
  'a Worker': {
    files: { 'wrangler.toml': 'name = "a"\nmain = "a.js"', 'a.js': WORKER, 'index.html': '' },
  },
  'a Worker with a Procfile': {
    files: {
      'wrangler.json': { name: 'a', main: 'a.js', assets: { directory: 'www' } },
      'a.js': WORKER,
      'www/index.html': '',
      Procfile: 'web: node web.js',
      'web.js': SERVER,
    },
  },
}
