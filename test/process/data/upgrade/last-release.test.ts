// timeout: 900 s
// long
/** What works on the last release works after its upgrade. The gate runs this file. */
import { test } from 'uvu'
import { haveRelease, LAST_RELEASE } from '../../../support/release.ts'
import { checkUpgrade } from './procedure.ts'

const withRelease = haveRelease(LAST_RELEASE) ? test : test.skip

withRelease(`${LAST_RELEASE} is upgraded under traffic, and gives the same results`, checkUpgrade)

test.run()
