// timeout: 800 s
// long
/** The releases between the first and the last work beside this build. */
import { suite } from 'uvu'
import { cleanUp } from '../../support/process/harness.ts'
import { BETWEEN } from '../../support/release.ts'
import { addMixedClusterTests } from './mixed-versions.ts'

const mixed = suite('mixed versions')
mixed.after(cleanUp)

for (const release of BETWEEN) addMixedClusterTests(mixed, release)

mixed.run()
