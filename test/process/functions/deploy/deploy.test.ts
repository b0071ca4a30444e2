// timeout: 600 s
// long
/** Workers projects on workerd, which a new project gets by default. */
import { runDeploys } from './deploy-suite.ts'

runDeploys('workerd')
