/** How a SQL script is split into statements. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { statementsOf } from '../../../../functions/workerd/inside/sql-statements.ts'

const split = (text: string) => Array.from(statementsOf(text), ({ sql }) => sql)

test('SQL is split at semicolons outside quotes, comments and triggers', () => {
  const statements = [
    `INSERT INTO "a;" ([b;], \`c;\`) /* ; */ VALUES ('it''s; -- here')`,
    'create temp trigger t after insert on a begin select case 1 when 1 then 2 end; select 3; end',
    'SELECT 1 -- ;\n- 2',
  ]
  assert.equal(split(`;-- it's\n${statements.join(';;\r\n')} /* open`), statements)
})

test('a CR ends a comment between statements', () => {
  const text = "-- it's first\rSELECT 1; -- second\rSELECT 2 -- last\r"
  assert.equal(split(text), ['SELECT 1', 'SELECT 2'])
})

test('a comment inside a statement reaches SQLite with the LF that ends it', () => {
  const text = 'DELETE FROM t -- one row\rWHERE a = 1 -- only\r\nAND b = 2;\r'
  assert.equal(split(text), ['DELETE FROM t -- one row\nWHERE a = 1 -- only\r\nAND b = 2'])
})

test('a CR in a quoted text or name keeps its bytes', () => {
  const statement = `SELECT 'a\rb''-- c\r;\r\n', "--\r", [--\r], \`--\r\``
  assert.equal(split(`-- it's\r${statement};\r`), [statement])
})

test('a script that is cut anywhere yields only whole statements', () => {
  const script = `SELECT 'a;''b;', "c;"";", [d;], \`e;\`; -- f; '
    CREATE TRIGGER g AFTER INSERT ON h BEGIN SELECT 1; END; /* i; */ SELECT 2;`
  const all = [...statementsOf(script)]
  assert.is(all.length, 3)
  for (let end = 0; end <= script.length; end++) {
    const ended = all.filter(({ start, sql }) => start + sql.length < end)
    assert.equal([...statementsOf(script.slice(0, end), true)], ended)
  }
})

test.run()
