/** How a SQL script is split into statements. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { statementsOf } from '../../../../functions/workerd/inside/sql-statements.ts'

test('SQL is split at semicolons outside quotes, comments and triggers', () => {
  const statements = [
    `INSERT INTO "a;" ([b;], \`c;\`) /* ; */ VALUES ('it''s; -- here')`,
    'create temp trigger t after insert on a begin select case 1 when 1 then 2 end; select 3; end',
    'SELECT 1 -- ;\n- 2',
  ]
  assert.equal([...statementsOf(`;-- it's\n${statements.join(';;\r\n')} /* open`)], statements)
})

test.run()
