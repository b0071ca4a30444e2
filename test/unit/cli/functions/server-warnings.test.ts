/** Which entry of a server's project is taken, and what `deploy` says about it. */
import { mkdtempSync, realpathSync, rmSync, utimesSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Job } from '../../../../functions/build/project/compile.ts'
import { planOf } from '../../../../functions/build/project/plan.ts'
import { staleWarning } from '../../../../functions/build/servers/builds.ts'
import { metadataWarnings } from '../../../../functions/build/servers/decorators.ts'
import { launchWarnings } from '../../../../functions/build/servers/launch.ts'
import { packageWarnings } from '../../../../functions/build/servers/package-warnings.ts'
import { programOf } from '../../../../functions/build/servers/program.ts'
import { unrunStarts } from '../../../../functions/build/servers/starts.ts'
import { findUnsupported } from '../../../../functions/build/servers/unsupported.ts'
import { type ProjectFiles, writeFiles } from '../../../support/project-files.ts'

const SERVER = "require('http').createServer().listen(80);"
const DECORATED = {
  'tsconfig.json': { extends: './config/base' },
  'config/base.json': {
    compilerOptions: {
      experimentalDecorators: true,
      emitDecoratorMetadata: true,
      outDir: '../lib',
    },
  },
  'src/main.ts': `@Entity() class A {}\n${SERVER}`,
}
const TOOL = {
  'node_modules/tool/package.json': { bin: 'cli.js' },
  'node_modules/tool/cli.js': SERVER,
}
const parent = realpathSync(mkdtempSync(join(tmpdir(), 'servers-')))
test.after(() => rmSync(parent, { recursive: true }))

function folderWith(files: ProjectFiles, scripts: object = {}): string {
  return writeFiles(mkdtempSync(`${parent}/`), {
    'package.json': { scripts, dependencies: { tool: '1' } },
    ...files,
  })
}

function planned(path: string, mode: Job['mode'] = 'production') {
  return planOf({ path, name: 'a', environment: null, mode, touch() {} })
}

async function compiled(files: ProjectFiles) {
  const root = folderWith(files)
  const { job, server } = await planned(root)
  assert.ok(job && server)
  return { root, program: await programOf(job, job.main.path, server) }
}

test('the entry for production comes first, unless the usual one works better', async () => {
  const both = { start: 'node a.js', 'start:prod': 'node dist/b' }
  const svelte = { 'package.json': { devDependencies: { '@sveltejs/adapter-node': '1' } } }
  for (const [files, scripts, expected] of [
    [{ 'a.js': SERVER, 'dist/b.js': SERVER }, both, /in dist\/b.js $/],
    [{ 'a.js': SERVER }, both, /in a.js dist\/b is not built/],
    [{ 'a.js': SERVER, 'dist/b.js': `require('cluster'); ${SERVER}` }, both, /in a.js .*processes/],
    [{ 'a.js': SERVER, 'c.js': SERVER, Procfile: 'web: node c.js\r\n' }, both, /in c.js/],
    [{ ...DECORATED, 'lib/main.js': SERVER }, { start: 'nest start' }, /in lib\/main.js/],
    [{ ...DECORATED, 'lib/src/main.js': SERVER }, {}, /in lib\/src\/main.js/],
    [{ ...DECORATED, 'lib/main.js': SERVER }, { start: 'tsx src/main.ts' }, /in src\/main.ts/],
    [{ 'index.html': '', 'b/a.js': SERVER }, { start: 'dotenv -e .env -- node b/a.js' }, /in b\/a/],
    [{ 'index.html': '', 'b/a.js': SERVER }, { start: 'nodemon -e js b/a.js' }, /in b\/a/],
    [DECORATED, {}, /in src\/main.ts/],
    [{ ...svelte, 'build/index.js': SERVER }, {}, /in build\/index.js/],
    [svelte, {}, /build\/index.js, but there is no such file/],
    [TOOL, { start: 'A=1 npx tool db.json' }, /package tool/],
    [TOOL, { start: 'tool dist/app.js' }, /dist\/app.js, but there is no such file/],
    [{}, { start: 'tool' }, /none is installed/],
    [{ ...TOOL, 'index.html': '' }, { start: 'tool' }, /static site/],
    [{ 'index.html': '', 'b.js': `require('tool'); ${SERVER}` }, { prod: 'node b' }, /static site/],
  ] as const) {
    const said = await planned(folderWith(files, scripts)).then(
      ({ recognised, warnings }) => `${recognised} ${warnings}`,
      String,
    )
    assert.match(said, expected, said)
  }
})

test('an old build is named, and gives way to source that runs as it is', async () => {
  const root = folderWith(
    { 'src/a.ts': SERVER, 'dist/a.js': SERVER },
    { start: 'tsx src/a.ts', 'start:prod': 'node dist/a.js' },
  )
  const main = join(root, 'dist/a.js')
  assert.is(
    staleWarning(root, main, () => {}),
    undefined,
  )
  assert.match(`${(await planned(root, 'development')).recognised}`, 'src/a.ts')
  utimesSync(main, 1, 1)
  assert.match(`${staleWarning(root, main, () => {})}`, 'before the last change of src/a.ts')
  assert.equal((await planned(root)).warnings, [
    'dist/a.js is older than its source, so src/a.ts is deployed',
  ])
})

test('a build is also older than JavaScript outside src/', async () => {
  const scripts = { start: 'node server/a.js', 'start:prod': 'node dist/a.js' }
  for (const more of [{}, { 'src/page.css': '' }]) {
    const files = {
      'server/a.js': `require('./b'); ${SERVER}`,
      'server/b.js': '',
      'dist/a.js': SERVER,
    }
    const root = folderWith({ ...files, ...more }, scripts)
    for (const name of ['dist/a.js', 'server/a.js']) utimesSync(join(root, name), 1, 1)
    assert.match(`${(await planned(root)).recognised}`, 'server/a.js')
  }
})

test('a named file gets the whole folder only if a usual script names it', async () => {
  for (const [scripts, ownsFolder] of [
    [{ start: 'node index.js' }, true],
    [{ start: 'node index.js', prod: 'node index.js' }, true],
    [{ start: 'node .' }, false],
    [{ start: 'pm2 start index.js' }, false],
    [{ prod: 'node index.js' }, false],
  ] as const) {
    const { server } = await planned(join(folderWith({ 'index.js': SERVER }, scripts), 'index.js'))
    assert.is(server?.ownsFolder, ownsFolder, JSON.stringify(scripts))
  }
})

test('unbuilt decorators are refused only if they cannot work', () => {
  const root = folderWith(DECORATED)
  const check = (parameter: string): string[] =>
    metadataWarnings(
      root,
      new Map([
        ['a.ts', `import '@nestjs/common'\n@Controller() class A { constructor(${parameter}) {} }`],
      ]),
    )
  assert.throws(() => check('private b: B'), /is not built/)
  for (const parameter of ['', '@Inject(B) private b: B', 'private b: B = new B()'])
    assert.match(`${check(parameter)}`, 'see no types')
})

test('the parts of a script that do not apply are named', async () => {
  for (const [start, expected] of [
    ['echo up && NODE_ENV=production node -r dotenv/config a.js -r b', /^$/],
    ['node migrate.js && node a.js', /also runs "node migrate.js"/],
    ['node --import ./trace.js a.js', /preloads .\/trace.js/],
    ['node --env-file=.env.live a.js', /reads .env.live.*raft-p2p functions env a .env.live$/],
    ['export TZ=Asia/Tokyo; A=$(cat b) npm run web', /TZ=Asia.*A=\$\(cat b\)/],
  ] as const) {
    const { server } = await planned(folderWith({ 'a.js': SERVER }, { start, web: 'node a.js' }))
    assert.ok(server?.launch)
    assert.match(`${launchWarnings(server.launch, 'a', '.')}`, expected, start)
  }
  for (const more of [{}, { start: 'npm run dev' }]) {
    const scripts = { dev: 'NO_LOGIN=1 node a.js', ...more }
    const { server } = await planned(folderWith({ 'a.js': SERVER }, scripts))
    assert.not.match(`${server?.launch?.before}`, 'NO_LOGIN')
  }
})

test('a deploy names each line and script that it does not run', async () => {
  const pm2 = { 'ecosystem.config.js': "module.exports = { apps: [{ script: 'server.js' }] }" }
  const plain = { start: 'node server.js' }
  for (const [files, scripts, expected] of [
    [{}, plain, []],
    [{ Procfile: '# release: no\nweb: npm start' }, plain, []],
    [{}, { start: 'nest start', 'start:prod': 'node server.js' }, []],
    [
      {
        Procfile:
          '\ufeffrelease: npx prisma migrate deploy\r\nweb: npm start\r\n worker : node w\r\n',
      },
      plain,
      ['"release: npx prisma migrate deploy"', '"worker: node w"'],
    ],
    [{ Procfile: 'web: ./run.sh' }, plain, ['"web: ./run.sh"']],
    [
      pm2,
      { start: 'pm2-runtime ecosystem.config.js' },
      ['"start: pm2-runtime ecosystem.config.js"'],
    ],
    [
      {},
      { prestart: 'knex migrate', start: 'sh run.sh', serve: 'node server.js' },
      ['"prestart: knex migrate"', '"start: sh run.sh"'],
    ],
    [{}, { start: 'pm2-runtime start server.js -i max' }, ['uses pm2-runtime']],
    [{}, { start: 'A=1 doppler run -- npm run web', web: 'node server.js' }, ['uses doppler']],
    [{}, { ...plain, prestart: 'npm run build', poststart: 'a' }, ['"npm run build"', '"a"']],
    [{}, { start: 'node build/migrate.js && node server.js' }, ['"node build/migrate.js"']],
  ] as const) {
    const root = folderWith({ 'server.js': SERVER, ...files }, scripts)
    const launch = (await planned(root)).server?.launch
    const warnings = [
      ...(launch ? launchWarnings(launch, 'a', '.') : []),
      ...unrunStarts(root, () => {}, launch?.script),
    ]
    const named = warnings.flatMap((one) => /".*"|uses [\w-]+/.exec(String(one)) ?? [])
    assert.equal(named, expected)
  }
})

test('so does that of a site, and of a folder whose server is not found', async () => {
  const site = await planned(folderWith({ 'index.html': '', Procfile: 'release: make' }))
  assert.is(site.warnings[0], `the Procfile's line "release: make" does not run`)
  const files = { ...TOOL, 'lib/www.js': SERVER }
  const refusal = await planned(folderWith(files, { start: 'sh run.sh' })).catch(String)
  assert.match(`${refusal}`, '"start: sh run.sh" does not run')
})

test("a package's problem is named after the package that the project imports", async () => {
  const writes = "(0, require('fs').writeFile)('db.json')"
  const { root, program } = await compiled({
    'server.js': `require('db'); require('pino'); require('shell'); require('docs'); ${SERVER}`,
    'node_modules/db/index.js': "require('writer')",
    'node_modules/writer/index.js': writes,
    'node_modules/pino/index.js': "require('sink')",
    'node_modules/sink/index.js': writes,
    'node_modules/docs/index.js': `// ${writes}\nprocess.on('SIGTERM', () => process.kill(process.pid))`,
    'node_modules/shell/index.js': "require('child_process').spawn('a')",
  })
  assert.equal(
    packageWarnings(root, program, program.sources).map((one) => one.split(',')[0]),
    ['the package shell may fail', 'the package db (through writer) writes files'],
  )
})

test('a package that forks or uses HTTP/2 only on request is named only with that request', async () => {
  const http2 = "require('http2').connect('a')"
  const { root, program } = await compiled({
    'server.js': `require('node-cron'); require('got'); require('superagent'); require('http-proxy-middleware'); ${SERVER}`,
    'node_modules/node-cron/index.js': "require('child_process').fork('a')",
    'node_modules/got/index.js': http2,
    'node_modules/superagent/index.js': http2,
    'node_modules/http-proxy-middleware/index.js': "require('httpxy')",
    'node_modules/httpxy/index.js': http2,
  })
  assert.equal(packageWarnings(root, program, program.sources), [])
  for (const [name, code, expected] of [
    ['node-cron', "cron.schedule('0,30 * * * *', './job.js')", /a.js:1: .*child process/],
    ['node-cron', "createTask(when, path.join(__dirname, 'job.js'))", /child process/],
    ['node-cron', "cron.schedule('0,30 * * * *', () => run('./job.js'))", /^$/],
    ['got', 'got(url, { http2: true })', /HTTP\/2/],
    ['superagent', 'request.get(url).http2()', /HTTP\/2/],
    ['got', 'got(url, { http2: false })', /^$/],
    ['other', "schedule('a', 'b', { http2: true })", /^$/],
  ] as const) {
    const warnings = new Set<string>()
    const sources = new Map([[join(parent, 'a.js'), `require('${name}'); ${code}`]])
    findUnsupported(parent, sources, warnings)
    assert.match(`${[...warnings]}`, expected, code)
  }
})

test('a broken module that may never be loaded does not stop a deploy', async () => {
  const { program } = await compiled({
    'server.js': `exports.load = (name) => require(__dirname + '/jobs/' + name); ${SERVER}`,
    'jobs/old.js': "require('gone')",
  })
  assert.match(`${program.warnings}`, /left out: .*jobs\/old.js.*"gone"/)
})

test("Fastify's log file counts as a write", () => {
  const warnings = new Set<string>()
  const code = "fastify({ logger: { level: 'info' } })\nfastify({ logger: { file: './app.log' } })"
  findUnsupported(parent, new Map([[join(parent, 'a.js'), code]]), warnings)
  assert.match(`${[...warnings]}`, 'a.js:2: logger can write only to /tmp')
})

test.run()
