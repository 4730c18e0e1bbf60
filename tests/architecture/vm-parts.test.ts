/** The table of parts and verbs in `tests/hosts/parts` knows every field of a VM. */
import { VM_FIELDS } from '@n3x/core/model/vm/fields/table';
import t from 'tap';
import { OTHER_FIELDS, PARTS } from '../hosts/parts/parts.ts';
import { ROWS } from '../hosts/parts/rows.ts';

t.test('each field has a part, or a reason why it needs none', async (t) => {
  const listed = [...Object.values(PARTS).flatMap(({ fields }) => fields), ...Object.values(OTHER_FIELDS).flat()];
  t.same(listed.sort(), [...new Set(VM_FIELDS.map(({ path }) => path.join('.')))].sort());
});

t.test('each part is in a row', async (t) => {
  t.same([...new Set(Object.values(ROWS).flatMap(({ parts }) => parts))].sort(), Object.keys(PARTS).sort());
});
