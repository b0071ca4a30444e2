/** What a member makes of a project's model: what it refuses, and where the data goes. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type Description, type Model, portsOf } from '../../../projects/description.ts'
import { composeFileOf } from '../../../projects/member/compose-file.ts'
import { refusalsOf } from '../../../projects/policy.ts'

const modelOf = (web: object, rest = {}) => ({ name: 'p', services: { web }, ...rest }) as Model
const bind = (source: string, read_only = false) => ({
  type: 'bind',
  source,
  target: `/at/${source}`,
  read_only,
})

test('each way to the machine needs its consent, or is refused', () => {
  const cases: [Model, string | undefined][] = [
    [modelOf({ privileged: true }), 'privileged'],
    [modelOf({ cap_add: ['SYS_ADMIN'] }), 'privileged'],
    [modelOf({ security_opt: ['seccomp=unconfined'] }), 'privileged'],
    [modelOf({ pid: 'host' }), 'privileged'],
    [modelOf({ ipc: 'container:other' }), 'privileged'],
    [modelOf({ devices: [{ source: '/dev/sda' }] }), 'devices'],
    [modelOf({ deploy: { resources: { reservations: { devices: [{}] } } } }), 'devices'],
    [modelOf({ network_mode: 'host' }), 'host-network'],
    [modelOf({}, { networks: { lan: { driver: 'macvlan' } } }), 'host-network'],
    [modelOf({ volumes: [bind('/run/docker.sock', true)] }), 'docker-socket'],
    [modelOf({ volumes: [bind('/srv/media/../../etc')] }), '/etc'],
    [modelOf({ volumes: [bind('/srv/media2')] }), '/srv/media2'],
    [modelOf({ volumes: [bind('/etc/localtime')] }), '/etc/localtime'],
    [modelOf({}, { secrets: { key: { file: '/etc/shadow' } } }), '/etc/shadow'],
    [
      modelOf({}, { volumes: { a: { driver_opts: { type: 'none', o: 'bind', device: '/' } } } }),
      undefined,
    ],
    [modelOf({}, { volumes: { a: { external: true } } }), undefined],
    [modelOf({ volumes_from: ['container:other'] }), undefined],
    [modelOf({ env_file: ['/etc/shadow'] }), undefined],
    [modelOf({ use_api_socket: true }), undefined],
    [modelOf({}, { include: ['/etc/other.yaml'] }), undefined],
    [modelOf({ user: '$NAME' }), undefined],
  ]
  for (const [model, consent] of cases) {
    const text = JSON.stringify(model)
    assert.equal(
      refusalsOf(model, ['/srv/media']).map((one) => one.consent),
      [consent],
      text,
    )
    if (consent !== undefined) assert.equal(refusalsOf(model, [consent]), [], text)
  }
  const usual = {
    cap_add: ['CHOWN'],
    security_opt: ['no-new-privileges:true'],
    privileged: false,
    user: '$$NAME',
  }
  const volumes = [bind('./data'), bind('/etc/localtime', true), bind('/srv/media/films')]
  assert.equal(refusalsOf(modelOf({ ...usual, volumes }), ['/srv/media']), [])
})

function startOf(model: Model, more: Partial<Description> = {}, variables = {}) {
  const description = { model, templates: [], withEnvFile: [], ...more } as Description
  const images = { web: { tag: 'tag', volumes: ['/state', '/db/'] } }
  const around = {
    owner: 'p',
    id: 'p.1',
    labels: {},
    isPatient: true,
    volume: '/V',
    files: '/F',
    pin: (path: string) => path,
    images,
    variables,
  }
  return composeFileOf(description, around) as Required<Model>
}

test('all that a service may write to lies in the volume', () => {
  const given = [
    ...[bind('./up'), bind('./up/inner', true), bind('./upper', true)],
    ...[
      { type: 'volume', source: 'db', target: '/db' },
      { type: 'volume', target: '/cache' },
    ],
  ]
  const { services, volumes } = startOf(
    modelOf({ volumes: given, ports: [{ target: 80 }], restart: 'always' }),
  )
  const places = services.web?.volumes?.map(({ type, source = '' }) =>
    type === 'bind' ? source : volumes[source]?.driver_opts?.device,
  )
  assert.equal(places, [
    '/V/mounts/up',
    '/V/mounts/up/inner',
    '/F/upper',
    '/V/volumes/db',
    '/V/services/web/%2Fcache',
    '/V/services/web/%2Fstate',
  ])
  assert.equal([services.web?.ports, services.web?.restart], [undefined, 'no'])
})

test('a secret goes to the services that name it, or else to all', () => {
  const model = { name: 'p', services: { web: { environment: { OWN: 'old' } }, other: {} } }
  const templates = [
    { at: ['services', 'other', 'environment', 'URL'], value: 'db://$USED' },
    { at: ['services', 'other', 'privileged'], value: '$USED' },
  ]
  const { services } = startOf(model, { templates }, { OWN: 'a$b', USED: 'true', NEW: 'c' })
  assert.equal(services.web?.environment, { OWN: 'a$$b', NEW: 'c' })
  assert.equal(services.other?.environment, { URL: 'db://$USED', NEW: 'c' })
  assert.is(services.other?.privileged, undefined)
})

test('a port that stays on loopback is not the first, and a slow start is not cut short', () => {
  const adminer = {
    ports: [{ target: 8080, host_ip: '127.0.0.1' }],
    healthcheck: { disable: true },
  }
  const web = { ports: [{ target: 80, published: '3000' }], healthcheck: { retries: 5 } }
  const model = { name: 'p', services: { adminer, web } }
  assert.equal(
    portsOf(model).map(({ listen }) => listen),
    [3000, 8080],
  )
  const checks = Object.values(startOf(model).services).map(({ healthcheck }) => healthcheck)
  assert.equal(checks, [{ disable: true }, { retries: 5, start_period: '600000ms' }])
})

test.run()
