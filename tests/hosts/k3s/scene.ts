/** A lab whose hosts can build the double of k3s. */
import type { Test } from 'tap';
import type { Host } from '../host.ts';
import { PACKAGE } from '../host-root.ts';
import { Lab } from '../lab.ts';
import { PROGRAMS } from './programs.ts';

/** The clone, the folder of these tests and the programs, as hosts see them. */
export const CLONE = `${PACKAGE}/lib/n3x`;
export const HERE = `${CLONE}/tests/hosts/k3s`;
export const BIN = `${CLONE}/${PROGRAMS}`;
/** Longest time for one step on a busy machine, in ms. */
export const STEP_MS = 900_000;

/** Runs a line that must succeed. */
export function sh(host: Host, line: string): Promise<string> {
  return host.must(['sh', '-ec', line], { timeoutMs: STEP_MS });
}

/** Starts three hosts in one cluster. Each has a nixpkgs with k3s in /srv/nixpkgs. */
export async function startLab(t: Test): Promise<Lab> {
  t.setTimeout(4 * STEP_MS);
  // guest.sh needs root.
  const own = { 'etc/systemd/system/microvm@.service.d/k3s.conf': '[Service]\nUser=root\n' };
  const lab = await Lab.start({ nixos: true, files: { n1: own, n2: own, n3: own } });
  t.teardown(() => lab.destroy());
  // It looks only for QEMU.
  await lab.watch.stop();
  for (const host of lab.hosts) {
    await sh(
      host,
      `mkdir -p /srv; cp -r ${CLONE}/examples/tiny-guest /srv/nixpkgs; cd /srv/nixpkgs
      mv packages.nix tiny-packages.nix; cp ${HERE}/packages.nix .; touch -d @1 . *`,
    );
  }
  await lab.form();
  return lab;
}

/** The id of etcd's cluster and the names of its voters, as the server at `address` knows them. */
export async function etcdOf(host: Host, address: string): Promise<{ id: string; voters: string[] }> {
  const text = await sh(
    host,
    `curl -sS -m 30 -d '{"linearizable":true}' http://${address}:2379/v3/cluster/member/list`,
  );
  const { header, members }: { header: { cluster_id: string }; members: { name: string; isLearner?: true }[] } =
    JSON.parse(text);
  const voters = members.filter(({ isLearner }) => !isLearner).map(({ name }) => name.replace(/-\w+$/, ''));
  return { id: header.cluster_id, voters: voters.sort() };
}

/** Puts a running pod on a node, with a budget that forbids its eviction. */
export async function guardedPod(kubectl: (line: string) => Promise<string>, node: string): Promise<void> {
  const owner = { apiVersion: 'apps/v1', kind: 'ReplicaSet', name: 'db', uid: '1', controller: true };
  const overrides = JSON.stringify({ metadata: { ownerReferences: [owner] }, spec: { nodeName: node } });
  await kubectl(`run db --image=db --overrides='${overrides}'`);
  const status = JSON.stringify({ status: { phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }] } });
  await kubectl(`patch pod db --subresource=status -p '${status}'`);
  await kubectl('create pdb db --selector=run=db --min-available=1');
  await kubectl(`patch pdb db --subresource=status -p '{"status":{"observedGeneration":1}}'`);
}
