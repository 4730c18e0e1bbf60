/** Words a change of settings for the place where a VM is declared: as lines of Nix, or else as a command. */
import type { Gap, Standing } from '../api/gap-routes.ts';
import { nixName } from '../base/nix-text.ts';
import { owningHost } from '../machine/deploy/owners.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { VmSet } from '../model/set/vm-set.ts';
import type { Vm } from '../model/vm/vm.ts';
import { followOf } from '../notes/followed.ts';

/** The part of a gap that closes it. */
export type Fix = Pick<Gap, 'nix' | 'commands'>;

/** What one ability comes to for a VM. */
export interface Finding {
  readonly standing: Standing;
  readonly gaps: readonly Gap[];
}

/** The object that has a VM's settings: its set, or the VM itself. */
export function declaredAs(state: ClusterState, vm: Vm): Vm | VmSet {
  return (vm.memberOf && state.table('vmset').get(vm.memberOf.set)) ?? vm;
}

/** The path of a VM's options in a collection. */
export function guestPath({ kind, name }: Pick<Vm | VmSet, 'kind' | 'name'>): string {
  return `${kind === 'vm' ? 'vms' : 'sets'}.${nixName(name)}`;
}

/** `lines` are bindings in the VM's collection. `commands` do the same for a VM that has none. */
export function collectionFix(state: ClusterState, vm: Vm, lines: readonly string[], commands: readonly string[]): Fix {
  const object = declaredAs(state, vm);
  const inside = (where: string, path: string) => ({ nix: { where, lines: lines.map((one) => `${path}.${one}`) } });
  const host = owningHost(state, object);
  if (host !== undefined) return inside(`the configuration of ${host.name}`, 'services.n3x.collection');
  if (object.collection === undefined) return { commands: [...commands] };
  const { name } = object.collection;
  const follow = followOf(state, object);
  // The cluster does not know whether an apply has come from a flake or from other files.
  const where = follow
    ? `the flake of follow ${follow.name}`
    : `the flake of collection ${name} (or the same setting in its files)`;
  return inside(where, `n3x.collections.${nixName(name)}`);
}

/** Sets options of a VM to these values of Nix. `flags` are the same for `vm update`. */
export function optionFix(state: ClusterState, vm: Vm, options: Readonly<Record<string, string>>, flags: string): Fix {
  const object = declaredAs(state, vm);
  const lines = Object.entries(options).map(([option, value]) => `${guestPath(object)}.${option} = ${value};`);
  return collectionFix(state, vm, lines, [`n3xctl vm update ${object.name} ${flags}`]);
}
