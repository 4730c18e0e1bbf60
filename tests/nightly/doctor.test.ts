/** doctor finds real faults on hosts with systemd. */
import t from 'tap';
import { passes } from '../hosts/trial-command.ts';

t.test('each fault is found', async (t) => {
  await passes(t, 'tests/hosts/run.ts up');
  if (!t.passing()) return;
  await passes(t, 'tests/hosts/doctor-trial.ts');
  await passes(t, 'tests/hosts/run.ts down');
});
