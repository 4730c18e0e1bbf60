/** Defines `doctor` and `support`, the verbs for diagnosing problems. */
import type { Command } from 'commander';
import type { Terminal } from '../../terminal/terminal.ts';
import { repeated, verbsOf } from '../../verbs/verb.ts';

const CONFIG = [
  '--config <file>',
  'configuration of n3xd, used if n3xd does not answer (default: /etc/n3x/n3xd.toml)',
] as const;

export function addDiagnosis(program: Command, terminal: Terminal): void {
  const add = verbsOf(program, terminal);
  add({
    name: 'doctor',
    description: 'check a host for common problems, and say how to fix them',
    examples: ['n3xctl doctor', 'n3xctl doctor n2', 'n3xctl doctor --all', 'n3xctl doctor --token TOKEN'],
    notes: `It changes nothing, and works without a quorum, without n3xd and before a join.
Run the suggested commands as root on the checked host. The exit code is 1 if a check is bad.`,
    load: async () => (await import('./doctor.ts')).doctor,
  })
    .argument('[host]', 'the host (default: the answering host)')
    .option('--all', 'check every host; only -o wide lists the checks that are ok')
    .option('--token <token>', 'also check whether this host could join with the token; - reads standard input')
    .option(...CONFIG);
  add({
    name: 'support',
    description: 'write the state and the logs of the cluster to a file, without secrets',
    examples: ['n3xctl support report.tar.gz', 'n3xctl support public.tar.gz --anonymous --logs web'],
    notes: `The file is a gzipped tar archive of at most 50 MB. Only you can read it, and nothing is sent anywhere.
Its manifest.json says what is missing, and why. Read the files before you share them.`,
    load: async () => (await import('./support.ts')).support,
  })
    .argument('<file>', 'the archive to write')
    .option('--anonymous', 'replace names, labels, addresses and flakes with placeholders')
    .addOption(repeated('--logs <vm>', 'add the end of the console of this VM'))
    .option('--interval <duration>', 'time between the two readings of the metrics', '10s')
    .option('--force', 'replace the file if it exists')
    .option('--dry-run', 'only list the contents')
    .option(...CONFIG);
}
