import t from 'tap';
import type { Command } from './command.ts';
import { newerFields, writtenIn } from './fields-since.ts';

t.test('a field is left out until its format is in force', async (t) => {
  const bare: Command = { type: 'vmSnapshot', name: 'web' };
  const command = { ...bare, quiesce: false };
  t.strictSame(writtenIn(8, command), bare);
  t.equal(writtenIn(9, command), command);
});

t.test('what is refused is not left out in silence', async (t) => {
  const pause: Command = { type: 'clusterSet', settings: { paused: true } };
  t.strictSame(newerFields(8, pause), [{ path: ['settings', 'paused'], since: 9, before: 'refuse' }]);
  t.equal(writtenIn(8, pause), pause);
});
