/** `vm create --like`: the settings of another VM or set, without its data. */

import type { VmCreateRequest, VmView } from '@n3x/core/api/schemas';
import { clonedSpec } from '@n3x/core/model/clone-spec';
import { placementSchema } from '@n3x/core/model/placement';
import { localName, projectOf } from '@n3x/core/model/vm-name';
import { SET_LABEL } from '@n3x/core/model/vm-set';
import { vmNameIn } from '../../arguments/project-name.ts';
import { UsageError } from '../../arguments/usage-error.ts';
import { changedSpec } from '../../arguments/vm-change.ts';
import { checkedSpec, type VmCreateFlags } from '../../arguments/vm-request.ts';
import type { Context } from '../../context.ts';
import { findEither } from './vm-or-set.ts';

type Spec = VmView['spec'];

/** The spec without what only one VM can have, and a few words for each such setting. */
function sharedPart(of: Spec): { readonly spec: Spec; readonly leftOut: readonly string[] } {
  const { source } = of;
  if (source.kind === 'inline') return clonedSpec({ ...of, source });
  const { [SET_LABEL]: _, ...labels } = of.labels;
  const networks = source.networks?.map(({ ipv4: _4, ipv6: _6, ...rest }) => rest);
  const fixed = source.networks?.flatMap(({ ipv4, ipv6 }) => [ipv4 ?? [], ipv6 ?? []].flat()) ?? [];
  return {
    spec: { ...of, labels, source: { ...source, ...(networks && { networks }) } },
    leftOut: fixed.map((address) => `the address ${address}`),
  };
}

/** Rules about the members of the old set would not keep the new members apart. */
function withOwnRules(spec: Spec, from: string | undefined, name: string): Spec {
  if (from === undefined) return spec;
  const [before, after] = [`${SET_LABEL}=${localName(from)}`, `${SET_LABEL}=${localName(name)}`];
  const renamed: unknown = JSON.parse(JSON.stringify(spec.placement), (_, value) => (value === before ? after : value));
  return { ...spec, placement: placementSchema.parse(renamed) };
}

/** The request for VM `name`. Flags change the copy as in `vm update`. Throws `UsageError`. */
export async function requestLike(
  context: Context,
  name: string,
  like: string,
  flags: VmCreateFlags,
): Promise<VmCreateRequest> {
  const other = vmNameIn(projectOf(name), like);
  if (other === name) throw new UsageError(`--like: ${name} cannot be a copy of itself: choose another name`);
  const found = await findEither(context, other, context.requestDeadline());
  const { spec, leftOut } = sharedPart('vm' in found ? found.vm.spec : found.set.template);
  const copy = withOwnRules(spec, 'vm' in found ? found.vm.memberOf?.set : other, name);
  const changed = await checkedSpec(changedSpec(copy, other, flags, context.pathBase));
  if (leftOut.length > 0 && !context.quiet) context.note(`note: not copied from ${other}: ${leftOut.join(', ')}`);
  return { name, spec: changed, power: flags.start ? 'running' : 'stopped' };
}
