/** Finds the secrets that a VM or set uses, and the VMs that use a secret. */
import { ERROR_CODES } from '../../base/errors.ts';
import { carriedName } from '../../model/secret/carried.ts';
import type { VmSet } from '../../model/set/vm-set.ts';
import type { Vm, VmSpec } from '../../model/vm/vm.ts';
import { projectOf, qualifiedName } from '../../model/vm/vm-name.ts';
import type { ClusterState } from '../state/state.ts';
import { no, type Verdict } from '../verdict.ts';

/** The full names of the secrets in the spec of a VM or set. */
export function secretsOf(owner: string, { secrets = [] }: Pick<VmSpec, 'secrets'>): string[] {
  return secrets.map((name) => qualifiedName(projectOf(owner), name));
}

/** The secrets that new or updated members of a set can get: those of its current revision and of its last good one. */
export function secretsOfSet({ name, revisions, current, good }: VmSet): string[] {
  const live = revisions.filter(({ number }) => number === current || number === good);
  return live.flatMap(({ template }) => secretsOf(name, template));
}

/** The VMs of each secret, sorted by name. */
export type SecretUses = ReadonlyMap<string, readonly Vm[]>;

/** Finds the VMs of all secrets, in one pass over the VMs. */
export function secretUses(state: ClusterState): SecretUses {
  const uses = new Map<string, Vm[]>();
  for (const vm of state.vms()) {
    if (vm.carried?.paths.length) uses.set(carriedName(vm), [vm]);
    if (vm.spec.secrets === undefined) continue;
    for (const name of secretsOf(vm.name, vm.spec)) {
      if (!uses.has(name)) uses.set(name, []);
      uses.get(name)?.push(vm);
    }
  }
  return uses;
}

/** The refusal of a spec that names a secret which does not exist. */
export function missingSecretRefusal(state: ClusterState, owner: string, spec: VmSpec): Verdict | undefined {
  const name = secretsOf(owner, spec).find((one) => state.table('secret').get(one) === undefined);
  if (name === undefined) return undefined;
  const message = `secret ${name} does not exist: create it with \`n3xctl secret set ${name}\``;
  return no(ERROR_CODES.notFound, message, { kind: 'secret', name });
}

/** The secrets of a project. */
export function secretsIn(state: ClusterState, project: string): string[] {
  return [...state.table('secret').all()].map(({ name }) => name).filter((name) => projectOf(name) === project);
}
