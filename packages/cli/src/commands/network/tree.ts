/** Declares the `network` verbs. */

import { Argument, Option } from 'commander';
import { nounOf } from '../../verbs/deferred.ts';
import { shapeArgument } from '../../verbs/shape-argument.ts';
import { type AddVerb, repeated, verbsOf } from '../../verbs/verb.ts';

const ALLOW_HELP = 'all rules, each as from=VMS,to=VMS,port=PORT, or any or none; see `network acl allow`';
/** What `--wait` waits for, as the help says it. */
const UNTIL_APPLIED = { until: 'all hosts have applied it' };
const NETWORK = ['<network>', 'name of the network'] as const;

export const addNetworks = nounOf(
  'network',
  'connect VMs, and give them addresses, names and rules',
  (noun, terminal) => {
    const add = verbsOf(noun, terminal);
    add({
      name: 'list',
      description: 'list the networks and how many addresses are in use',
      examples: ['n3xctl network list'],
      load: async () => (await import('./verbs.ts')).list,
    });
    add({
      name: 'show',
      description: 'show a network, its VMs and the addresses they released',
      examples: ['n3xctl network show backend'],
      load: async () => (await import('./verbs.ts')).show,
    }).argument(...NETWORK);
    add({
      name: 'create',
      description: 'create a network',
      work: UNTIL_APPLIED,
      examples: [
        'n3xctl network create backend --ipv4 10.7.0.0/24 --vxlan auto',
        'n3xctl network create home --bridge br0 --dhcp external',
        'n3xctl network create iot --bridge br0 --vlan 20 --dhcp external',
        'n3xctl network create uplink --bridge br0 --trunk untagged,20,30',
        'n3xctl network create office --ipv4 172.20.0.0/16 --vlan 20 --gateway external --exclude 172.20.0.0/17',
        'n3xctl network create static --ipv4 10.0.0.0/24 --gateway 10.0.0.1 --dns 10.0.0.1',
        'n3xctl network create static --ipv4 10.0.0.0/24 --exclude 10.0.0.2-10.0.0.99',
      ],
      load: async () => (await import('./verbs.ts')).create,
    })
      .argument('<name>', 'name of the new network')
      .option('--ipv4 <subnet>', 'IPv4 subnet, for example 10.0.0.0/24')
      .option('--ipv6 <subnet>', 'IPv6 subnet, for example fd00:1::/64')
      .option('--vxlan <number>', 'connect the VMs of all hosts through a VXLAN: auto, or a number of your own')
      .option('--vlan <number>', 'connect the VMs through this VLAN: on --bridge, or else on the trunk of each host')
      .option('--bridge <bridge>', 'connect the VMs to this bridge, which the hosts already have')
      .option(
        '--trunk <vlans>',
        'with --bridge, for routers: the VLANs that VMs get with tags, such as untagged,20,30-32',
      )
      .addOption(
        new Option('--dhcp <server>', 'with --bridge, and its default: your router gives out the addresses').choices([
          'external',
        ]),
      )
      .addOption(repeated('--allow <rule>', ALLOW_HELP))
      .option(
        '--mtu <bytes>',
        'largest packet of the VMs (default: up to 1430 with --vxlan, as the hosts allow, and 1500 with --vlan)',
      )
      .addOption(
        repeated(
          '--gateway <address>',
          'gateway of the guests, one per IP version. With --vlan it is your router, and external means the first address',
        ),
      )
      .addOption(repeated('--dns <address>', 'name server of the guests'))
      .addOption(repeated('--exclude <range>', 'addresses that no VM gets: FIRST-LAST, a subnet or one address'))
      .option('--hold <duration>', 'how long to reserve an address after its VM is gone (default: 10m)');
    const set = add({
      name: 'set',
      description: 'change a network; VMs keep their addresses',
      work: UNTIL_APPLIED,
      examples: [
        'n3xctl network set backend --dns 10.0.0.2 --hold 1h',
        'n3xctl network set backend --exclude none',
        'n3xctl network set backend --allow from=role=web,to=role=db,port=5432',
      ],
      load: async () => (await import('./verbs.ts')).set,
    })
      .argument(...NETWORK)
      .addOption(repeated('--gateway <address>', 'new gateway for its IP version, or none'))
      .addOption(repeated('--dns <address>', 'replace all name servers, or none'))
      .addOption(repeated('--add-dns <address>', 'add a name server').conflicts('dns'))
      .addOption(repeated('--remove-dns <address>', 'remove a name server').conflicts('dns'))
      .addOption(repeated('--exclude <range>', 'replace all excluded addresses, or none'))
      .addOption(repeated('--add-exclude <range>', 'exclude further addresses').conflicts('exclude'))
      .addOption(repeated('--remove-exclude <range>', 'stop excluding a range').conflicts('exclude'))
      .addOption(repeated('--allow <rule>', `replace ${ALLOW_HELP}`))
      .option('--vlan <number>', 'on a bridge: new VLAN, or none')
      .option('--trunk <vlans>', 'for a trunk: all its new VLANs, such as untagged,20,30-32')
      .option('--mtu <bytes>', 'new largest packet of the VMs, or auto for the default')
      .option('--force', 'with --allow: accept rules that match no VM yet')
      .option(
        '--hold <duration>',
        'how long to reserve a released address; 0 reserves none, and frees all reserved ones',
      );
    // These settings cannot be changed. The flags are accepted so that the verb's error can tell the user what to do
    // instead.
    for (const flag of ['ipv4', 'ipv6', 'vxlan', 'bridge']) set.addOption(new Option(`--${flag} <value>`).hideHelp());
    addAclVerbs(
      verbsOf(noun.command('acl').description('say which VMs of a network may connect to each other'), terminal),
    );
    add({
      name: 'shape',
      description: 'give a network the delay, loss and bandwidth of a profile',
      work: UNTIL_APPLIED,
      examples: ['n3xctl network shape backend lossy', 'n3xctl network shape backend default'],
      notes: 'This shapes every packet on its way to a VM. `network check` names hosts that cannot do so.',
      load: async () => (await import('./shape.ts')).shape,
    })
      .argument(...NETWORK)
      .addArgument(shapeArgument('ends the shaping'));
    addProfileVerbs(
      verbsOf(noun.command('profile').description('describe slow or bad links, to try them out'), terminal),
    );
    add({
      name: 'check',
      description: 'check whether all hosts reach each other over a network',
      examples: ['n3xctl network check backend'],
      notes:
        'Each host sends pings to all others. On a VLAN it also looks for the router, duplicate addresses\nand other DHCP servers. The exit code is 1 if there is a problem.',
      load: async () => (await import('./check.ts')).check,
    }).argument(...NETWORK);
    add({
      name: 'delete',
      description: 'delete a network without VMs and reserved addresses',
      destructive: true,
      work: UNTIL_APPLIED,
      examples: ['n3xctl network delete backend'],
      load: async () => (await import('./verbs.ts')).remove,
    }).argument(...NETWORK);
  },
);

function addAclVerbs(add: AddVerb): void {
  add({
    name: 'list',
    description: 'list the rules of a network',
    examples: ['n3xctl network acl list backend'],
    load: async () => (await import('./acl.ts')).list,
  }).argument(...NETWORK);
  add({
    name: 'allow',
    description: 'add a rule; the first one closes the network for all other connections',
    means: 'create',
    work: UNTIL_APPLIED,
    examples: [
      'n3xctl network acl allow backend from=label:role=web to=label:role=db port=5432/tcp',
      'n3xctl network acl allow backend from=project:shop to=project:shop',
      'n3xctl network acl allow backend from=vm:web to=outside:internet port=443',
    ],
    notes: `VMS is label:KEY=VALUE, project:NAME, vm:NAME or any. PORT is a number or FIRST-LAST, with /tcp
(default) or /udp. A part that you leave out matches everything.
to=outside:WHERE limits what the VMs reach outside the network, and closes nothing else. WHERE is
internet, an address, a subnet, any or none.`,
    load: async () => (await import('./acl.ts')).allow,
  })
    .argument(...NETWORK)
    .argument('<rule...>', 'from=VMS to=VMS port=PORT')
    .option('--force', 'add the rule even if it matches no VM yet');
  add({
    name: 'delete',
    description: 'delete a rule',
    destructive: true,
    work: UNTIL_APPLIED,
    examples: [
      'n3xctl network acl delete backend 2',
      'n3xctl network acl delete backend from=project:shop to=project:shop',
    ],
    load: async () => (await import('./acl.ts')).remove,
  })
    .argument(...NETWORK)
    .argument('<rule...>', 'its number in the list, or the rule itself');
  add({
    name: 'default',
    description: 'allow or forbid the connections that no rule names',
    work: UNTIL_APPLIED,
    examples: ['n3xctl network acl default backend closed'],
    notes: 'An open network keeps its rules. So you can add several, and then close it.',
    load: async () => (await import('./acl.ts')).setDefault,
  })
    .argument(...NETWORK)
    .addArgument(new Argument('<mode>', 'open allows them, closed forbids them').choices(['open', 'closed']));
}

function addProfileVerbs(add: AddVerb): void {
  const profile = ['<profile>', 'name of the link profile'] as const;
  add({
    name: 'list',
    description: 'list the link profiles',
    examples: ['n3xctl network profile list'],
    load: async () => (await import('./profiles.ts')).list,
  });
  add({
    name: 'show',
    description: 'show the figures of a link profile',
    examples: ['n3xctl network profile show edge -o json'],
    notes: 'Save the JSON as edge.json, and "n3x-sim run --profile edge.json" uses the same figures.',
    load: async () => (await import('./profiles.ts')).show,
  }).argument(...profile);
  add({
    name: 'create',
    description: 'create a link profile for networks, VMs, hosts and forecasts',
    examples: ['n3xctl network profile create edge --delay 40ms --jitter 10ms --rate 20mbit --loss 0.5%'],
    notes: 'All figures are for each direction.',
    load: async () => (await import('./profiles.ts')).create,
  })
    .argument('<name>', 'name of the new link profile')
    .option('--delay <duration>', 'mean delay, up to 2s')
    .option('--jitter <duration>', 'how much shorter or longer a delay may be')
    .option('--rate <rate>', 'bandwidth in kbit, mbit or gbit (default: 1gbit)')
    .option('--loss <percent>', 'packets that are lost')
    .option('--duplicate <percent>', 'packets that arrive twice')
    .option('--reorder <percent>', 'packets that arrive out of order');
  add({
    name: 'delete',
    description: 'delete a link profile that nothing uses',
    destructive: true,
    examples: ['n3xctl network profile delete edge'],
    load: async () => (await import('./profiles.ts')).remove,
  }).argument(...profile);
}
