/** The verbs of n3xd that work on a stopped host, and their flags. Their code is loaded only when one of them runs. */
import type { Command } from 'commander';
import type { DataDirFlags, RecoverFlags } from './commands.ts';
import type { ConsentFlags } from './consent.ts';

const STEPS = `
When the quorum is permanently lost (docs/guides/recovery.md):
  1. stop n3xd on every survivor; VMs keep running
  2. on each: n3xd recover inspect --output HOST.json, and copy the files to one place
  3. n3xd recover plan *.json names the most up-to-date survivor
  4. there: n3xd recover OTHER.json ...

When n3xd refuses its data directory as old (docs/guides/upgrades.md): run n3xd recover, and follow what it says.`;

function withDataDirOption(command: Command): Command {
  return command.option('--data-dir <directory>', 'data directory, instead of the configured one');
}

function withConsentOptions(command: Command): Command {
  return command
    .option('--yes', 'do not ask; needs --cluster-id')
    .option('--cluster-id <id>', 'expected cluster id, at least its first 8 digits');
}

/**
 * Adds `recover` and `restore` to the program. The callback receives the promise of each verb, and handles its failure.
 */
export function addOfflineVerbs(program: Command, handleResult: (work: Promise<void>) => Promise<void>): void {
  const load = () => import('./commands.ts');
  const recover = withConsentOptions(withDataDirOption(program.command('recover')))
    .description(
      'rebuild the cluster from this host after a permanent quorum loss, or upgrade an old data directory; n3xd must be stopped',
    )
    .argument('[report...]', 'reports of the other survivors, written by "n3xd recover inspect --output"')
    .option('--although-alive', 'continue even if hosts without a report still answer')
    .option('--although-missing', 'upgrade even if hosts without a report may have newer data')
    .addHelpText('after', STEPS)
    .action((reports: string[], _: unknown, self: Command) => {
      const flags = self.optsWithGlobals<RecoverFlags>();
      return handleResult(load().then(({ runRecover }) => runRecover(reports, flags, process)));
    });
  withDataDirOption(recover.command('inspect'))
    .description('show what this host knows; changes nothing')
    .option('--output <file>', 'also write the report to a file, for other hosts')
    .option('--json', 'print the report as JSON')
    .action((_: unknown, self: Command) => {
      const flags = self.optsWithGlobals<DataDirFlags & { output?: string; json?: true }>();
      return handleResult(load().then(({ runInspect }) => runInspect(flags, process)));
    });
  recover
    .command('plan')
    .description(
      'compare reports: which host is the most up to date, and what may be lost; changes nothing, runs anywhere',
    )
    .argument('<report...>', 'reports of all survivors')
    .option('--json', 'print the comparison as JSON')
    .action((reports: string[], flags: { json?: true }) =>
      handleResult(load().then(({ runPlan }) => runPlan(reports, flags, process))),
    );
  withConsentOptions(withDataDirOption(recover.command('forget')))
    .description('make this host forget its cluster, when n3xd can no longer start; keeps its key and VMs')
    .action((_: unknown, self: Command) => {
      const flags = self.optsWithGlobals<DataDirFlags & ConsentFlags>();
      return handleResult(load().then(({ runForget }) => runForget(flags, process)));
    });
  withConsentOptions(program.command('restore'))
    .description('create a new cluster from a backup, on a host that belongs to none; n3xd must be stopped')
    .argument('<file>', 'backup made by "n3xctl cluster backup"')
    .option('--recovery-key <file>', 'file from "n3xctl secret recovery-key", which opens the secrets')
    .action((file: string, _: unknown, self: Command) => {
      const flags = self.optsWithGlobals<{ config: string; recoveryKey?: string } & ConsentFlags>();
      return handleResult(load().then(({ runRestore }) => runRestore(file, flags, process)));
    });
}
