/** Finds the host whose configuration an object belongs to, and compares a guest with that configuration. */
import { type DeployedObject, declaredIn } from '../../model/deploy/deploy.ts';
import type { Host } from '../../model/host/host.ts';
import { wantedSpec } from '../../model/pending/pending.ts';
import type { VmSpec } from '../../model/vm/vm.ts';
import { type Declarable, findDeclarable, hostOfCollection, type Reference } from '../collection/members.ts';
import type { ClusterState } from '../state/state.ts';

/** The host whose collection has the object. Its configuration may have dropped the object since. */
export function owningHost(state: ClusterState, object: Declarable | undefined): Host | undefined {
  return hostOfCollection(state, object?.collection?.name);
}

/** The host whose next deploy sets the object's settings. */
export function declaringHost(state: ClusterState, object: Reference): Host | undefined {
  const host = owningHost(state, findDeclarable(state, object));
  return declaredIn(host?.deploy, object) && host;
}

/** Whether a guest has had its declared runner, and has left it: it has failed, or a user has rolled it back. */
export function hasLeftBuild(state: ClusterState, { name, runner }: DeployedObject): boolean {
  const vm = runner === undefined ? undefined : state.vm(name);
  const isDeclared = ({ source }: VmSpec) => source.kind === 'flake' && source.ref === runner;
  return vm !== undefined && !isDeclared(wantedSpec(vm)) && vm.revisions?.some(({ spec }) => isDeclared(spec)) === true;
}
