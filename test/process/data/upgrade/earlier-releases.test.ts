// timeout: 1200 s
// long
/** What works on a release before the last one works after its upgrade. */
import { test } from 'uvu'
import { EARLIER_RELEASES, haveRelease } from '../../../support/release.ts'
import { checkUpgrade } from './procedure.ts'

for (const release of EARLIER_RELEASES) {
  const withRelease = haveRelease(release) ? test : test.skip
  withRelease(`${release} is upgraded under traffic, and gives the same results`, () =>
    checkUpgrade(release),
  )
}

test.run()
