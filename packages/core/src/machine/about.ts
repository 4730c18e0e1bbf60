/** How events and messages name VMs and hosts. */
import type { ClusterState } from './state/state.ts';

/** The subject of an event about a VM. */
export function aboutVm(name: string): { kind: 'vm'; name: string } {
  return { kind: 'vm', name };
}

/** The subject of an event about a host. */
export function aboutHost({ name }: { readonly name: string }): { kind: 'host'; name: string } {
  return { kind: 'host', name };
}

/** The name of a host, or its id when it has left. */
export function hostNameOf(state: ClusterState, hostId: number | undefined): string {
  return state.host(hostId)?.name ?? `host ${hostId}`;
}
