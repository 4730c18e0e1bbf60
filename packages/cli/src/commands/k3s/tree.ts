/** Declares the `k3s` verbs, which manage k3s clusters in VMs. */

import { nounOf } from '../../verbs/deferred.ts';
import { acceptFlag } from '../../verbs/spellings.ts';
import { repeated, verbsOf, YES } from '../../verbs/verb.ts';

/** What the verbs that change a cluster wait for by default. */
const WAITS_FOR_NODES = { until: 'all nodes are ready', waits: true } as const;
const RESUMABLE_NOTE =
  'This command takes the steps itself, through ssh, for up to 30m. If it is interrupted, run the same command again.';

/** Adds `k3s`. */
export const addK3s = nounOf('k3s', 'run k3s clusters in VMs (experimental)', (noun, terminal) => {
  const add = verbsOf(noun, terminal);
  const create = add({
    name: 'create',
    description: 'create a k3s cluster with its VMs, network and tokens',
    work: WAITS_FOR_NODES,
    examples: ['n3xctl k3s create lab --servers 3 --agents 2 --version 1.35'],
    notes: RESUMABLE_NOTE,
    load: async () => (await import('./create.ts')).create,
  })
    .option('--servers <n>', 'number of servers: 1, 3, 5 or 7', '1')
    .option('--agents <n>', 'number of agents', '0')
    .option('--version <minor>', 'version of k3s, which nixpkgs must have', '1.35')
    .option('--vcpu <n>', 'virtual CPUs of each VM', '2')
    .option('--memory <size>', 'memory of each VM', '3G')
    .option('--disk <size>', 'disk of each VM', '20G')
    .option('--ipv4 <subnet>', 'subnet of its network (default: a free /24 in 10.44.0.0/16)')
    .option('--share-hosts', 'allow several servers on one host')
    .addOption(repeated('--module <module>', 'NixOS module for all VMs: a file, or FLAKE#NAME'))
    .addOption(repeated('--ssh-key <key>', 'public ssh key for logins, or its file (default: yours)'))
    .option('--nixpkgs <ref>', "nixpkgs of the VMs (default: the cluster's)")
    .option('--dry-run', 'print the objects, and create nothing');
  add({
    name: 'list',
    description: 'list the k3s clusters',
    examples: ['n3xctl k3s list'],
    load: async () => (await import('./status.ts')).list,
  });
  const status = add({
    name: 'status',
    means: 'show',
    description: 'show the nodes, and what is wrong with them',
    examples: ['n3xctl k3s status lab'],
    load: async () => (await import('./status.ts')).status,
  });
  const kubeconfig = add({
    name: 'kubeconfig',
    description: "print the admin's kubeconfig",
    examples: ['n3xctl k3s kubeconfig lab > lab.yaml'],
    load: async () => (await import('./kubeconfig.ts')).kubeconfig,
  }).option('--server <url>', "URL of the API (default: the cluster's virtual IP, or else a server's address)");
  const scale = add({
    name: 'scale',
    description: 'scale the servers or agents, and drain each node before its deletion',
    destructive: true,
    work: WAITS_FOR_NODES,
    examples: ['n3xctl k3s scale lab --agents 4'],
    notes: RESUMABLE_NOTE,
    load: async () => (await import('./scale.ts')).scale,
  })
    .option('--servers <n>', 'number of servers: 1, 3, 5 or 7')
    .option('--agents <n>', 'number of agents')
    .option(...YES);
  const upgrade = add({
    name: 'upgrade',
    description: 'take a snapshot of etcd, then upgrade the servers and the agents one by one',
    destructive: true,
    work: WAITS_FOR_NODES,
    examples: ['n3xctl k3s upgrade lab --to 1.36'],
    notes: RESUMABLE_NOTE,
    load: async () => (await import('./upgrade.ts')).upgrade,
  }).requiredOption('--to <minor>', 'the next version of k3s');
  acceptFlag(upgrade, '--version <minor>', 'to');
  const repair = add({
    name: 'repair',
    description: 'rejoin nodes that have lost their data',
    destructive: true,
    work: WAITS_FOR_NODES,
    examples: ['n3xctl k3s repair lab'],
    notes: RESUMABLE_NOTE,
    load: async () => (await import('./repair.ts')).repair,
  });
  const remove = add({
    name: 'delete',
    description: 'delete a cluster with its VMs, their data, its network and its tokens',
    destructive: true,
    work: { until: 'everything is gone', waits: true },
    examples: ['n3xctl k3s delete lab --yes'],
    load: async () => (await import('./delete.ts')).remove,
  }).option(...YES);
  for (const verb of [create, status, kubeconfig, scale, upgrade, repair, remove]) {
    verb.argument('<k3s>', 'name of the cluster');
    if (verb !== remove) verb.option('-i, --identity <file>', 'private ssh key to log in with');
  }
});
