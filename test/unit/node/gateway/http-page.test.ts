/**
 * docs/reference/http.md against the gateway: each request of its tables exists and needs the role
 * it names; each code has its status.
 */
import { readFileSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { STORE_ROUTES } from '../../../../node/gateway/http/routes/store-routes.ts'
import { problemOf } from '../../../../node/gateway/http/wire/problem.ts'
import { refuse } from '../../../../node/gateway/requests/refusal.ts'
import { ERROR_CODES, KV_OPERATION_TYPES } from '../../../../protocol/protocol.ts'
import { closeLabs, http, openLab, TOKENS } from '../../../support/gateway-lab.ts'

const page = readFileSync(new URL('../../../../docs/reference/http.md', import.meta.url), 'utf8')
const ROLES = ['read', 'write', 'admin'] as const

const documented = suite('docs/reference/http.md')
documented.after.each(closeLabs)

documented('each request exists, and needs the role that the page names', async () => {
  const lab = await openLab({ requireToken: true })
  lab.service.onAdmin = () => ({})
  const rows = [...page.matchAll(/^\| `([A-Z]+) (\/\S*)` \| (none|read|write|admin) \|/gm)]
  assert.ok(rows.length >= 20, `${rows.length} rows`)
  for (const [, method = '', path = '', role = ''] of rows) {
    const statusWith = async (token: string | null): Promise<number> => {
      const headers = token === null ? {} : { authorization: `Bearer ${token}` }
      // A watch that begins has no end.
      const asked = path.replace('{key}', 'a').replace(/\/watch$/, '/watch?from=none')
      const answer = await http(lab, asked, { method, headers })
      if (answer.status === 404) assert.is(answer.json.detail, 'no such key', `${method} ${path}`)
      return answer.status
    }
    const weaker = ROLES[ROLES.indexOf(role as 'read') - 1]
    if (role === 'none') assert.is(await statusWith(null), 200, path)
    else {
      assert.is(await statusWith(null), 401, `${method} ${path} without a token`)
      if (weaker !== undefined)
        assert.is(await statusWith(TOKENS[weaker]), 401, `${path} ${weaker}`)
      const status = await statusWith(TOKENS[role as 'read'])
      assert.ok(![401, 405].includes(status), `${method} ${path}: ${status}`)
    }
  }
})

documented('each route of the store stands there with its method and role', () => {
  const withoutQueries = page.replace(/\?[\w=&]+`/g, '`')
  const missing = Object.values(STORE_ROUTES)
    .map(({ method, path, role }) => `| \`${method} ${path}\` | ${role} |`)
    .filter((row) => !withoutQueries.includes(row))
  assert.equal(missing, [])
})

documented('each operation stands there as a step of a transaction', () => {
  const steps = [...page.matchAll(/^\| `(\w+)` \| .* \| .* \|$/gm)].map(([, step]) => step)
  for (const type of KV_OPERATION_TYPES) assert.ok(steps.includes(type), type)
})

documented('each error code stands there with its status', () => {
  const rows = [...page.matchAll(/^\| `([a-z-]+)` \| (\d{3}) \|/gm)]
  assert.equal(
    rows.map(([, code, status]) => `${code} ${status}`).sort(),
    ERROR_CODES.map((code) => `${code} ${problemOf(refuse(code, '')).status}`).sort(),
  )
})

documented.run()
