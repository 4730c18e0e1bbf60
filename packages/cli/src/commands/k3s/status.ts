/** `k3s list` and `k3s status`. */

import type { SetView } from '@n3x/core/api/set-routes';
import type { Context } from '../../invocation/context.ts';
import { type Column, renderTable } from '../../output/table.ts';
import { showList } from '../../verbs/listing.ts';
import { K3s, type K3sFlags, type NodeState } from './cluster.ts';
import { minorOf, roleLabel, setOf } from './parts.ts';

const STATE_TEXTS: Readonly<Record<NodeState, string>> = {
  ready: 'ready',
  member: 'not ready',
  empty: 'has no data',
  removed: 'removed from etcd',
  silent: 'no answer',
};

/** One node in the table of `k3s status`. `phase` is that of its VM, and `state` that of k3s in it. */
interface Row {
  readonly name: string;
  readonly host: string | null;
  readonly phase: string;
  readonly state: NodeState;
  readonly version?: string;
  readonly isCordoned?: boolean;
}

const COLUMNS: readonly Column<Row>[] = [
  { head: 'NODE', cell: ({ name }) => name },
  { head: 'HOST', cell: ({ host }) => host ?? '-' },
  { head: 'VM', cell: ({ phase }) => phase },
  { head: 'K3S', cell: ({ state, isCordoned }) => `${STATE_TEXTS[state]}${isCordoned ? ', cordoned' : ''}` },
  { head: 'VERSION', cell: ({ version }) => version ?? '-' },
];

/** `k3s list` */
export async function list(context: Context): Promise<void> {
  const answer = await context.call('listSets', { query: context.consistency });
  const counts = (set: SetView | undefined) => ({ ready: set?.ready ?? 0, replicas: set?.replicas ?? 0 });
  const items = answer.items.flatMap((set) => {
    const name = set.template.labels[roleLabel('server')] ?? '';
    if (setOf([set], name, 'server') === undefined) return [];
    // Show the version of the set's `good` revision, which new VMs get. The newest template may have failed.
    const { template } = set.revisions.find(({ number }) => number === set.good) ?? set;
    return {
      name,
      version: `1.${minorOf(template)}`,
      servers: counts(set),
      agents: counts(setOf(answer.items, name, 'agent')),
    };
  });
  const columns: Column<(typeof items)[number]>[] = [
    { head: 'NAME', cell: ({ name }) => name },
    { head: 'VERSION', cell: ({ version }) => version },
    { head: 'SERVERS', cell: ({ servers }) => `${servers.ready}/${servers.replicas}` },
    { head: 'AGENTS', cell: ({ agents }) => `${agents.ready}/${agents.replicas}` },
  ];
  await showList(
    context,
    { ...answer, items },
    { name: ({ name }) => name, table: (rows) => renderTable(columns, rows, false) },
  );
}

/** `k3s status NAME` */
export async function status(context: Context, args: readonly string[], flags: K3sFlags): Promise<void> {
  const k3s = new K3s(context, args, flags);
  const server = await k3s.findReadyServer();
  const records = server && (await k3s.records(server));
  const nodes: Row[] = [];
  for (const node of await k3s.nodes()) {
    const { name, hostName: host, phase } = node.vm;
    nodes.push({ name, host, phase, state: await k3s.state(node), ...records?.get(node.name) });
    records?.delete(node.name);
  }
  // The remaining records are nodes that Kubernetes knows, but that have no VM.
  for (const [name, record] of records ?? [])
    nodes.push({ name, host: null, phase: 'none', state: 'silent', ...record });
  await context.show(
    { name: k3s.name, nodes },
    { names: nodes.map(({ name }) => name), text: () => renderTable(COLUMNS, nodes, false) },
  );
  const notReady = nodes.find(({ state }) => state !== 'ready');
  if (notReady === undefined) return;
  if (notReady.phase === 'failed') return context.tell(`\`n3xctl vm show ${notReady.name}\` says why it has failed`);
  const log = notReady.state === 'silent' ? '' : `, and read \`n3xctl vm exec ${notReady.name} -- journalctl -u k3s\``;
  context.tell(`if that lasts, run \`n3xctl k3s repair ${k3s.name}\`${log}`);
}
