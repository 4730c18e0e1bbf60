/** Checks the invariants of hosts: unique names and keys, valid ids and restart leases, and correct indexes. */
import { Owners } from '../owners.ts';
import type { ClusterState } from '../state/state.ts';

export function checkHosts(state: ClusterState, found: string[]): void {
  const { cluster } = state;
  if (cluster === undefined) return;
  const names = new Owners('host name', found);
  const peers = new Owners('peer id', found);
  for (const host of state.hosts()) {
    names.claim(host.name, String(host.id));
    peers.claim(host.peerId, String(host.id));
    const { restarting } = host;
    // Others must wait longer (`waitMs`) than the host may keep its VMs running (`holdMs`).
    if (restarting !== undefined && (restarting.index > state.index || restarting.waitMs <= restarting.holdMs)) {
      found.push(`${host.name} has an invalid restart lease`);
    }
    if (host.id >= cluster.nextHostId) found.push(`host id ${host.id} was never handed out`);
    if (state.hostByName(host.name) !== host) found.push(`${host.name} is not found by name`);
    if (state.hostByPeer(host.peerId) !== host) found.push(`${host.name} is not found by peer id`);
  }
}
