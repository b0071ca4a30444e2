// timeout: 300 s
// long
/** The library and the commands of this build administer nodes of the last release. */
import { test } from 'uvu'
import { haveRelease, LAST_RELEASE, releaseCli } from '../../support/release.ts'
import { compareFrontEnds } from './front-ends.ts'

/** Those nodes neither erase their secret nor close ACLs, so their answers differ. */
const CHANGED = ['leave', 'buckets.public', 'buckets.public-prefix'] as const
/** They have no login. */
const NEW = ['users.password', 'users.link', 'users.sign-out'] as const

if (haveRelease(LAST_RELEASE))
  compareFrontEnds(['admin'], releaseCli(LAST_RELEASE), [...CHANGED, ...NEW])
else {
  test.skip('on nodes of the last release')
  test.run()
}
