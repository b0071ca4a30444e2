// timeout: 600 s
// long
/** Workers projects on the built-in engine. */
import { runDeploys } from './deploy-suite.ts'

runDeploys('built-in')
