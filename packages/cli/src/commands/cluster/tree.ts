/** The verbs of the cluster. */
import { Option } from 'commander';
import { STRATEGIES, TEST_PARTS } from '../../sdk/requests/choices.ts';
import { nounOf } from '../../verbs/deferred.ts';
import { type AddVerb, repeated, verbsOf, YES } from '../../verbs/verb.ts';
import { addClusterRestore } from '../backup/tree.ts';

const SETTINGS_HELP = `Settings:
  voters=N                  number of voting hosts: 1, 3, 5 or 7
  replace-after=DURATION    let another host vote when a voter is unreachable this long, 5s to 7d
  strategy=STRATEGY         how to choose hosts for VMs: ${STRATEGIES.join(', ')}
  overcommit.vcpu=FACTOR    virtual CPUs per thread, unless a host configures its own, 0.1 to 100
  reserve-stopped=on|off    whether all stopped VMs keep their vCPUs and memory, or only those with --reserve
  paused=on|off             whether backup schedules, prunes and notifications are paused, as after a restore
  lease-ttl=DURATION        how long a host may run VMs without the leader, 2s to 60s
  restart-lease=DURATION    how long n3xd may restart while its VMs keep running, up to 1h; 0 for not at all
  replica-wait=DURATION     how long a failover that loses writes waits for the lost host, up to 1h; 0 for not at all
  outage-wait=DURATION      how long failovers wait if a large cluster loses most agents, up to 1h; 0 for not at all
  clock-error=PERCENT       how wrong the clocks of hosts may be, 0.1% to 20%
  fence-margin=DURATION     time to freeze VMs when a lease ends, 100ms to 10s
  address=ADDRESS           virtual IP, which always leads to a working host, or none`;

const TEST_FLAGS = ['host', 'pool', 'network', 'target', 'only', 'nixos', 'failover', 'withoutKvm'];

export const addCluster = nounOf('cluster', 'create, join, inspect and back up the cluster', (cluster, terminal) => {
  const add = verbsOf(cluster, terminal);
  addMembership(add);
  add({
    name: 'set',
    description: 'change settings of the cluster',
    examples: ['n3xctl cluster set voters=5', 'n3xctl cluster set strategy=least-available replace-after=5m'],
    notes: SETTINGS_HELP,
    load: async () => (await import('./verbs.ts')).set,
  }).argument('<setting...>', 'KEY=VALUE');
  add({
    name: 'update-sources',
    description: 'move the cluster to the latest nixpkgs and microvm.nix for its guests',
    examples: [
      'n3xctl cluster update-sources',
      'n3xctl cluster update-sources --nixpkgs github:NixOS/nixpkgs/nixos-unstable',
    ],
    notes:
      'Without a flag, it takes nix.nixpkgs and nix.microvm of the host that answers.\nExisting VMs keep their builds until "n3xctl vm update NAME --rebuild".',
    load: async () => (await import('./sources.ts')).updateSources,
  })
    .option('--nixpkgs <ref>', 'take nixpkgs from this flake reference')
    .option('--microvm <ref>', 'take microvm.nix from this flake reference');
  add({
    name: 'rebalance',
    description: 'move VMs that would run better on other hosts',
    work: { until: 'the VMs run on their new hosts' },
    examples: ['n3xctl cluster rebalance --dry-run', 'n3xctl cluster rebalance --max 3'],
    load: async () => (await import('./rebalance.ts')).rebalance,
  })
    .addOption(new Option('--dry-run', 'show the plan, and move nothing').conflicts('wait'))
    .option('--max <n>', 'move at most n VMs, 1 to 64 (default: 10)');
  add({
    name: 'shutdown',
    description: 'shut down all guests, and power off all hosts',
    destructive: true,
    work: { until: 'n3xd no longer answers' },
    examples: ['n3xctl cluster shutdown', 'n3xctl cluster shutdown --yes'],
    notes: `Hosts that do not answer are named and left out. Nothing happens unless all others can do it.
It also works without a quorum, but then frozen VMs are killed without a shutdown.
The VMs that ran start again by themselves when the hosts are back.`,
    load: async () => (await import('./shutdown.ts')).shutdown,
  }).option(...YES);
  addTest(add);
  addBackup(add);
  addClusterRestore(add);
});

/** Adds `cluster init`, `join`, `status` and `leave`. */
function addMembership(add: AddVerb): void {
  add({
    name: 'init',
    description: 'create a cluster with this host as its first member',
    means: 'create',
    examples: ['n3xctl cluster init', 'n3xctl cluster init --name home'],
    load: async () => (await import('./verbs.ts')).init,
  }).option('--name <name>', 'name of the cluster', 'n3x');
  add({
    name: 'join',
    description: 'join this host to a cluster; a host that is alone brings its objects',
    examples: ['n3xctl cluster join TOKEN', 'n3xctl cluster join - < token'],
    notes: 'A token on the command line is visible in process lists. "-" reads it from standard input.',
    load: async () => (await import('./verbs.ts')).join,
  })
    .argument('<token>', 'token from "n3xctl token create" on a host of the cluster, or - for standard input')
    .option('--abandon', 'leave the old cluster even if it has a quorum, after a recovery without this host');
  add({
    name: 'status',
    description: 'show the leader, the quorum, the hosts and the VMs',
    means: 'show',
    examples: ['n3xctl cluster status', 'n3xctl cluster status --stale'],
    load: async () => (await import('./verbs.ts')).status,
  });
  add({
    name: 'leave',
    description: 'remove a host from the cluster',
    destructive: true,
    aboutHosts: true,
    work: { until: 'the host has left' },
    examples: ['n3xctl cluster leave n3', 'n3xctl cluster leave'],
    load: async () => (await import('./verbs.ts')).leave,
  }).argument('[host]', 'name of the host (default: the host that answers)');
}

function addTest(add: AddVerb): void {
  add({
    name: 'test',
    description: 'try the hosts, pools, networks and backup targets with small test VMs',
    examples: [
      'n3xctl cluster test',
      'n3xctl cluster test --host n1 --host n2 --only network,migration',
      'n3xctl cluster test --only failover --failover n3',
    ],
    notes: `It needs an admin and no internet. Run it on a host: the test guest is made from that host's kernel.
Its VMs are in the project n3x-test, which it deletes afterwards. It does not touch other VMs.
--timeout limits each check (default: 5m, or 30m with --nixos). The exit code is 1 if a check fails.`,
    load: async () => (await import('../cluster-test/verb.ts')).test,
  })
    .addOption(repeated('--host <name>', 'test only this host'))
    .addOption(repeated('--pool <name>', 'test only this pool'))
    .addOption(repeated('--network <name>', 'test only this network'))
    .addOption(repeated('--target <name>', 'test only this backup target'))
    .option('--only <checks>', `run only these checks, with commas between them: ${TEST_PARTS.join(', ')}`)
    .option('--nixos', 'also build and boot a generated NixOS VM on each host, which needs a Nix cache')
    .option('--failover <host>', 'also test a failover: you cut the power of this host, which must have no VMs')
    .option('--without-kvm', 'accept hosts that emulate their guests')
    .option('--report <file>', 'write or replace this report', 'n3x-cluster-test.txt')
    .addOption(new Option('--clean', 'test nothing, and delete what an earlier test has left').conflicts(TEST_FLAGS))
    .addOption(new Option('--bios').hideHelp())
    .addOption(new Option('--holder <name>').hideHelp());
}

function addBackup(add: AddVerb): void {
  add({
    name: 'backup',
    description: 'write the state of the cluster to a file',
    examples: ['n3xctl cluster backup n3x.backup', 'n3xctl cluster backup - > n3x.backup'],
    notes: '"n3xd restore FILE" creates a cluster from it, on a host that belongs to none. Disks of VMs are not in it.',
    load: async () => (await import('./backup.ts')).backup,
  }).argument('<file>', 'file to write or replace, or - for standard output');
  add({
    name: 'verify-backup',
    description: 'check that a backup is complete, and show what it contains',
    examples: ['n3xctl cluster verify-backup n3x.backup'],
    load: async () => (await import('./backup.ts')).verifyBackup,
  }).argument('<file>', 'the backup, or - for standard input');
}
