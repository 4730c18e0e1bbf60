/** Switches the units of one user from $OLD_TOPLEVEL to $TOPLEVEL, as that user. The exit code is 4 if a job fails. */
import { mkdirSync } from 'node:fs';
import { activeUnits, runJobs, tell } from './systemd.ts';
import { LISTS, UnitChanges } from './unit-changes.ts';

mkdirSync(LISTS, { recursive: true });
const changes = new UnitChanges(false);
changes.collect(process.env['TOPLEVEL'] ?? '', activeUnits(), process.env['OLD_TOPLEVEL']);
const failures = runJobs('stop', changes.stop);
tell('reset-failed');
// The real program ends too when it cannot reach the user's manager.
if (!tell('daemon-reload')) process.exit(1);
for (const job of ['reload', 'restart', 'start'] as const) {
  failures.push(...runJobs(job, changes[job].units));
  changes[job].done();
}
for (const failure of failures) process.stderr.write(`${failure}\n`);
process.exit(failures.length > 0 ? 4 : 0);
