/** A set of VMs in the form for clients. */
import type { SetView } from '@n3x/core/api/set-routes';
import { claimText, portClaims } from '@n3x/core/machine/network/cluster-ports';
import { isSettled, type Place, setProgress, whatSetWaitsFor } from '@n3x/core/machine/set/progress';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { effectivePhase } from '@n3x/core/machine/vm/effective';
import { parseAddress } from '@n3x/core/model/network/ip';
import { NAME_DOMAIN } from '@n3x/core/model/network/network-limits';
import { wantedAddresses } from '@n3x/core/model/network/vm-address';
import { templateRevision, type VmSet } from '@n3x/core/model/set/vm-set';
import { hasIgnoredStop } from '@n3x/core/model/vm/ignored-stop';
import type { VmSpec } from '@n3x/core/model/vm/vm';

/** Returns the view of the VM at one numbered position of a set, as a list that is empty if there is no such VM. */
function memberView(state: ClusterState, { vm, ordinal, available }: Place): SetView['members'] {
  if (vm === undefined) return [];
  const host = vm.assignment === null ? undefined : state.host(vm.assignment.hostId);
  const { name, deleting } = vm;
  const phase = effectivePhase(vm, host);
  const revision = vm.memberOf?.template ?? 0;
  const ignored = hasIgnoredStop(vm) && !deleting && { ignoredStop: vm.status.message };
  return [{ name, ordinal, phase, hostName: host?.name ?? null, revision, available, deleting, ...ignored }];
}

/** A set with its members, their progress, and the reasons for waiting. */
export function setView(state: ClusterState, set: VmSet): SetView {
  // `span`, the upper bound of the members' numbers, is internal.
  const { span: _span, ...shown } = set;
  const progress = setProgress(state, set);
  const current = templateRevision(set, set.current) ?? set.revisions[0];
  if (current === undefined) throw new Error(`the set ${set.name} has no revision`);
  const { ready, updated, unavailable, places, excess } = progress;
  const settled = isSettled(progress);
  const failed = current.outcome === 'failed';
  return {
    ...shown,
    template: current.template,
    ready,
    updated,
    unavailable,
    state: set.deleting ? 'deleting' : failed ? 'failed' : stateOf(),
    waitsFor: whatSetWaitsFor(set, progress),
    reachedAt: reachedAt(state, set.name, current.template),
    members: [...places, ...excess].flatMap((place) => memberView(state, place)),
  };

  function stateOf(): SetView['state'] {
    if (!settled) return 'working';
    if (set.power === 'stopped') return 'stopped';
    return current?.outcome === 'ready' ? 'settled' : 'working';
  }
}

/** Lists the DNS names and the ports on the virtual IP at which the set can be reached. */
function reachedAt(state: ClusterState, name: string, template: VmSpec): string[] {
  // Skip networks on a bridge, where a router assigns the addresses and names. A set with a host's name gets no DNS
  // names.
  const withDnsName = wantedAddresses(template).filter(({ network }) => {
    const link = state.table('network').get(network)?.spec.link;
    return link !== undefined && link.bridge === undefined && state.hostByName(name) === undefined;
  });
  const address = state.cluster?.settings.address ?? '';
  const ports = parseAddress(address)?.family === 'ipv4' ? portClaims(template) : [];
  return [
    ...new Set(withDnsName.map(({ network }) => `${name}.${network}.${NAME_DOMAIN}`)),
    ...ports.map((claim) => `${address}:${claimText(claim)}`),
  ];
}
