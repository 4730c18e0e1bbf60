/** Declares the `whatif` verbs. */
import { Argument, type Command, Option } from 'commander';
import { nounOf } from '../../verbs/deferred.ts';
import { repeated, verbsOf } from '../../verbs/verb.ts';
import { withRolloutFlags } from '../rollout/tree.ts';
import { withVmFlags } from '../vm/spec-flags.ts';

function withSimulationFlags(command: Command): Command {
  return command
    .option('--runs <n>', 'how many runs to simulate (default: 50)')
    .option('--time <duration>', 'stop simulating after this time (default: 10s)')
    .addOption(repeated('--shape <host=profile>', 'assume that this host has a link profile'))
    .option('--check', 'exit with 12 unless every VM runs again and nothing gets stuck');
}

export const addWhatif = nounOf('whatif', 'try a failure or a change on a copy of the cluster', (noun, terminal) => {
  const add = verbsOf(noun, terminal);
  withSimulationFlags(
    add({
      name: 'host',
      description: 'show what would happen if a host died or were drained now',
      examples: ['n3xctl whatif host n2 dies', 'n3xctl whatif host n2 drains --quick --check'],
      notes:
        'The simulation runs on this computer, with a copy of the state. Without the permission for cluster backups, you get the answer of --quick.',
      load: async () => (await import('./verbs.ts')).host,
    }),
  )
    .argument('<host>', 'name of the host')
    .addArgument(new Argument('<event>', 'what happens to it').choices(['dies', 'drains']))
    .addOption(
      new Option('--quick', 'ask only the scheduler, without estimates of time').conflicts(['runs', 'time', 'shape']),
    );
  const vm = add({
    name: 'vm',
    description: 'show what would happen if a VM or set were updated now',
    examples: ['n3xctl whatif vm web updates', 'n3xctl whatif vm web updates --memory 4G'],
    common: ['--runs', '--time', '--shape', '--check', '--rebuild', '--vcpu', '--memory', '--host', '--max-loss'],
    notes: 'It takes the options of "vm update". Without any, the VM gets a new build.',
    load: async () => (await import('./verbs.ts')).vm,
  })
    .argument('<vm>', 'name of the VM or set')
    .addArgument(new Argument('<event>', 'what happens to it').choices(['updates']))
    .option('--rebuild', 'build again, for a flake that has changed');
  withVmFlags(withSimulationFlags(vm), 'update');
  const rollout = add({
    name: 'rollout',
    description: 'show what a rollout would do, also if a host is lost during it',
    examples: [
      'n3xctl whatif rollout with n3 lost',
      'n3xctl whatif rollout --flake github:me/infra --max-unavailable 2',
    ],
    notes: `A file or the options of "rollout start" describe the rollout. With neither, it uses the planned rollout.
The file has the body of POST /v1/rollouts as YAML or JSON, for example "flake: github:me/infra".`,
    load: async () => (await import('./verbs.ts')).rollout,
  })
    .usage('[options] [file] [with HOST lost]')
    .argument('[file]', 'the rollout, or - for standard input')
    .argument('[host...]', '"with HOST lost": this host dies during the rollout')
    .option('--live', 'assume that no host needs a reboot');
  withRolloutFlags(withSimulationFlags(rollout));
  withSimulationFlags(
    add({
      name: 'shape',
      description: 'show what would happen if a host had a slow or lossy link for a minute',
      examples: ['n3xctl whatif shape n3 satellite'],
      notes: 'With --check, it also fails if a host is lost or a VM is frozen for a moment.',
      load: async () => (await import('./verbs.ts')).shape,
    }),
  )
    .argument('<host>', 'name of the host')
    .argument('<profile>', 'name of the link profile');
  add({
    name: 'last',
    description: 'compare the last real failure of a host with its forecast',
    examples: ['n3xctl whatif last', 'n3xctl whatif last n2'],
    load: async () => (await import('./last.ts')).last,
  }).argument('[host]', 'name of the host (default: the last lost host)');
});
