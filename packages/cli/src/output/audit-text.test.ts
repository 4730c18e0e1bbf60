import t from 'tap';
import { parseSanitised } from '../sdk/texts/audit-lines.ts';
import { painter } from '../terminal/terminal.ts';
import { auditText } from './audit-text.ts';

t.test("users' text cannot forge a line or a column, or drive the terminal", async (t) => {
  const line = { type: 'access', time: '2026-05-01', outcome: 'refused', object: 'a\n\x1b\x9b\u202e"  role=admin' };
  const text = auditText(parseSanitised(JSON.stringify(line)), painter(false), true);
  t.match(text, /^[ -~]+ "a\ufffd{4}\\" {2}role=admin"\n$/);
});

t.test('a change by a follow names its commit', async (t) => {
  const commit = '3fa9c1e'.padEnd(40, '0');
  const line = JSON.stringify({ type: 'change', time: '2026-05-01', outcome: 'changed', commit });
  t.match(auditText(parseSanitised(line), painter(false), false), / commit=3fa9c1e\n$/);
  t.match(auditText(parseSanitised(line), painter(false), true), ` commit=${commit}`);
});
