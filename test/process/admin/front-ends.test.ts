// timeout: 400 s
// long
/** Each admin operation with each role, through the library, HTTP and the command. */
import { compareFrontEnds } from './front-ends.ts'

compareFrontEnds(['read', 'user', 'write', 'admin'])
