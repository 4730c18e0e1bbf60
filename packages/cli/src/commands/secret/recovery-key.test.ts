import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import t from 'tap';
import { ApiDouble, DROP, HANG } from '../../testing/api-double.ts';
import { runCli, startCli, until } from '../../testing/run-cli.ts';

const KEY = { identity: 'AGE-SECRET-KEY-1EXAMPLE', recipient: `age1${'q'.repeat(58)}` };
const UNSEEN = /key that nobody has seen.*--force/;

t.test('the user learns when a key that was not shown may have taken effect', async (t) => {
  const api = await ApiDouble.start(t);
  const line = ['secret', 'recovery-key', '--socket', api.socket];
  api.on('drawRecoveryKey', () => KEY);

  api.on('setRecoveryKey', () => HANG);
  const interrupt = new AbortController();
  const run = startCli(line, { interrupted: interrupt.signal });
  await until(() => api.seen('setRecoveryKey').length > 0);
  interrupt.abort();
  t.match(await run.result, { code: 130, stderr: UNSEEN }, 'after Ctrl-C');

  api.on('setRecoveryKey', () => DROP);
  t.match(await runCli([...line, '--timeout', '1s']), { stdout: /^$/, stderr: UNSEEN }, 'after a lost answer');

  api.on('setRecoveryKey', () => {
    throw new N3xError(ERROR_CODES.conflict, 'there is a recovery key');
  });
  const refused = await runCli(line);
  t.match(refused, { code: 4, stdout: /^$/ });
  t.notMatch(refused.stderr, UNSEEN, 'a refusal has changed nothing');
});
