/** Declares the `rollout` verbs. */
import { type Command, Option } from 'commander';
import { OFFLINE_MODES } from '../../sdk/requests/choices.ts';
import { nounOf } from '../../verbs/deferred.ts';
import { repeated, verbsOf } from '../../verbs/verb.ts';

const ROLLOUT = ['[rollout]', 'name of the rollout (default: the unfinished one)'] as const;

/** What `--wait` waits for, as the help says it. */
const UNTIL_OVER = { until: 'the rollout is over, or needs you' };

export const addRollouts = nounOf(
  'rollout',
  'roll out new NixOS configurations to hosts, a few at a time',
  (noun, terminal) => {
    const add = verbsOf(noun, terminal);
    withRolloutFlags(
      add({
        name: 'plan',
        description: 'build new systems on hosts, and show what would change',
        work: { until: 'the hosts have built their systems', waits: true },
        examples: [
          'n3xctl rollout plan --flake github:me/infra',
          'n3xctl rollout plan --flake github:me/infra --select role=edge',
        ],
        notes: `Each host builds nixosConfigurations.<its name> of the flake. Nothing switches until you start the rollout.
The options below belong to the plan: "n3xctl rollout start" uses them.`,
        load: async () => (await import('./verbs.ts')).plan,
      }).argument('[host...]', 'names of the hosts (default: all hosts)'),
    );
    withRolloutFlags(
      add({
        name: 'start',
        description: 'start a planned rollout, or a new one with --flake',
        work: UNTIL_OVER,
        examples: [
          'n3xctl rollout start',
          'n3xctl rollout start --flake github:me/infra --health unit:nginx --health http://127.0.0.1/ok --wait',
          'n3xctl rollout start --flake github:me/infra --max-unavailable 25% --soak 2m --select role=edge',
          'n3xctl rollout start --reboot-only n1 n2',
          'n3xctl rollout start --flake github:me/infra --lock reboots',
        ],
        notes: `If a host fails a check, it returns to its previous system, and the rollout pauses.
--wait has no time limit, unless you set --timeout. It ends with exit code 1 if a host failed.`,
        load: async () => (await import('./verbs.ts')).start,
      }).argument(
        '[rollout-or-host...]',
        'the planned rollout (default: the only one), or the hosts of a new one (default: all hosts)',
      ),
    );
    add({
      name: 'status',
      description: 'show a rollout with its hosts, and what it waits for',
      means: 'show',
      examples: ['n3xctl rollout status', 'n3xctl rollout status --follow'],
      load: async () => (await import('./status.ts')).status,
    })
      .argument('[rollout]', 'name of the rollout (default: the unfinished one, or else the last one)')
      .option('-f, --follow', 'print each change until the rollout is over');
    add({
      name: 'logs',
      description: 'print what a rollout did on a host: the build, the switch, the checks, and a rollback',
      examples: ['n3xctl rollout logs n2 -f', 'n3xctl rollout logs r42 n2 --lines 50'],
      notes: 'With -f it goes on while the host or its n3xd restarts, and ends when the host has finished.',
      load: async () => (await import('./logs.ts')).logs,
    })
      .argument('<rollout-or-host>', 'name of the host, or of the rollout (default: the last one with this host)')
      .argument('[host]', 'name of the host, after a rollout')
      .option('-f, --follow', 'keep printing new lines')
      .option('--lines <n>', 'how many of the last lines to print', '1000');
    add({
      name: 'pause',
      description: 'pause a rollout: no further host is updated',
      examples: ['n3xctl rollout pause'],
      notes: 'Hosts that are switching finish.',
      load: async () => (await import('./verbs.ts')).pause,
    }).argument(...ROLLOUT);
    add({
      name: 'resume',
      description: 'continue a paused rollout, without the hosts that failed',
      work: UNTIL_OVER,
      examples: ['n3xctl rollout resume'],
      notes: 'The next host that fails pauses it again.',
      load: async () => (await import('./verbs.ts')).resume,
    }).argument(...ROLLOUT);
    add({
      name: 'abort',
      description: 'end a rollout, or drop a plan',
      destructive: true,
      work: UNTIL_OVER,
      examples: ['n3xctl rollout abort', 'n3xctl rollout abort r42 --rollback'],
      notes: 'Hosts that are switching finish. --rollback also works for a rollout that is over, if you name it.',
      load: async () => (await import('./verbs.ts')).abort,
    })
      .argument(...ROLLOUT)
      .option('--rollback', 'roll all its hosts back to their previous systems');
    add({
      name: 'list',
      description: 'list the rollouts, oldest first',
      examples: ['n3xctl rollout list', 'n3xctl rollout list -o wide'],
      load: async () => (await import('./status.ts')).history,
    });
  },
);

/**
 * Adds the flags that select the hosts and control how cautiously they are updated. The `follow` verbs use them too.
 */
export function withHostRules(command: Command): Command {
  return command
    .addOption(repeated('--select <label>', 'only hosts with this label: KEY=VALUE'))
    .option('--canary <n>', 'how many hosts go first (default: 1 of 3 or more hosts)')
    .option(
      '--max-unavailable <hosts>',
      'how many hosts may be unavailable at the same time, like 2 or 25% (default: 1)',
    )
    .option('--soak <duration>', 'how long an updated host must stay healthy before others follow (default: 30s)')
    .addOption(repeated('--health <check>', 'unit:NAME, http://HOST/PATH or command:PROGRAM [ARGUMENT...]'))
    .option('--host-timeout <duration>', 'a host that is not healthy after this time rolls back (default: 10m)')
    .option('--drain <duration>', 'how long VMs may take to leave a host that reboots; 0 keeps them (default: 10m)')
    .addOption(new Option('--offline <mode>', 'skip unreachable hosts, or wait for them').choices(OFFLINE_MODES))
    .option('--lock <lock>', 'a host is updated only if this lock has a free slot, and holds it until it has finished')
    .option('--lock-slots <n>', 'how many slots the lock has (default: 1, or what it has if it is in use)');
}

/** Adds the flags that describe a new rollout. */
export function withRolloutFlags(command: Command): Command {
  command.option('--flake <flake>', 'flake with the configurations of the hosts; each host fetches it');
  return withHostRules(command)
    .option('--retry', 'also switch hosts to a system that they have rolled back from before')
    .addOption(
      new Option('--reboot-only', 'only reboot the hosts, one after the other').conflicts(['flake', 'testOnly']),
    )
    .option('--test-only', 'try the new system on each host, then roll back')
    .option('--name <name>', 'name of the new rollout (default: chosen by the cluster)');
}
