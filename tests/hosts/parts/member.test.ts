/** One row of the table of parts and verbs. */
import t from 'tap';
import { ROWS } from './rows.ts';
import { testRow } from './table.ts';

await testRow(t, ROWS.member);
