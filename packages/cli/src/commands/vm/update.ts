/** The verbs that change what a VM or a set is. */

import type { VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { isMachineVolume } from '@n3x/core/model/boot-limits';
import { privateKeyNotes } from '@n3x/core/model/private-keys';
import { LEASE_NOTE } from '@n3x/core/model/protection';
import type { Context } from '../../invocation/context.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { namesImages } from '../../sdk/requests/boot.ts';
import { type SetFlags, setLimits } from '../../sdk/requests/set-limits.ts';
import { userDataNotes } from '../../sdk/requests/user-data.ts';
import { changedSpec, keptFailover } from '../../sdk/requests/vm-change.ts';
import { checkedSpec, type VmFlags } from '../../sdk/requests/vm-request.ts';
import { replacedDevices, uncheckedChanges } from '../../sdk/texts/guest-text.ts';
import { findEither, showSet, showVm } from '../../verbs/vm-or-set.ts';
import { waitDeadlines } from '../../wait/vm-wait.ts';

/** Flags of `vm update`. */
export interface VmUpdateOptions extends VmFlags, SetFlags {
  readonly rebuild?: true;
  readonly wait?: boolean;
}

/** Times that a change is made again on what somebody else has changed meanwhile. */
const ATTEMPTS = 3;

interface Change {
  readonly name: string;
  readonly rebuild: boolean;
  readonly waits: boolean;
  readonly flags: SetFlags & Pick<VmFlags, 'userData'>;
  /** Makes the new spec from the present one. It is checked afterwards. */
  readonly make: (before: VmView['spec']) => unknown;
}

/** The error for flags of sets on a VM. */
export function notASet(name: string): UsageError {
  return new UsageError(`--max-unavailable and --on-failure are for sets, and ${name} is a VM`);
}

/** The cluster's advice about the size of a disk is for a single VM. */
function setRefusal(error: unknown, name: string, before: VmView['spec'], after: VmView['spec']): unknown {
  const disks = ({ source }: VmView['spec']) =>
    source.kind === 'inline' && source.boot
      ? source.volumes
          .filter((one) => !isMachineVolume(one))
          .map((one) => [one.sizeMib, one.image])
          .join()
      : '';
  if (!(error instanceof N3xError) || error.code !== ERROR_CODES.refused || disks(before) === disks(after))
    return error;
  const wayOut = 'create another set, or enlarge the disk of each VM with `n3xctl volume grow`';
  return new N3xError(error.code, `the disks of the set ${name} cannot change: ${wayOut}`, { cause: error });
}

/** Reads, changes and writes, again when somebody else has changed it meanwhile. */
async function change(
  context: Context,
  { name, rebuild, waits, flags, make }: Change,
  attempts: number,
): Promise<void> {
  context.refuseStale();
  const deadlines = waitDeadlines(context, waits);
  const limits = setLimits(flags);
  for (let attempt = 1; ; attempt++) {
    const found = await findEither(context, name, deadlines.request);
    const before = 'vm' in found ? found.vm : found.set;
    const present = 'vm' in found ? found.vm.spec : found.set.template;
    const made = await checkedSpec(await make(present));
    const asked = 'set' in found ? (await import('../k3s/parts.ts')).keepingK3s(found.set, made) : made;
    if (flags.userData !== undefined) context.warn(await userDataNotes(asked));
    const kept = 'vm' in found && found.vm.assignment === null ? {} : await keptFailover(present, asked);
    const spec = { ...asked, ...kept };
    const tell = (notes: readonly string[] = []) => {
      for (const note of privateKeyNotes(spec)) context.note(`note: ${note}`);
      context.warn(replacedDevices(name, present, spec));
      context.warn(uncheckedChanges(name, 'set' in found ? `${name}-0` : name, present, spec));
      if (spec.maxLossSeconds !== undefined && present.maxLossSeconds === undefined)
        context.note(`note: ${LEASE_NOTE}`);
      context.warn(notes.filter((note) => note !== LEASE_NOTE && !privateKeyNotes(spec).includes(note)));
      if (kept.failover === undefined) return;
      context.note(`note: ${name} keeps --failover ${kept.failover}, which cannot change while it has a host`);
    };
    try {
      if ('set' in found) {
        const body = { template: spec, rebuild, ...limits, ifGeneration: before.generation };
        const answer = await context
          .call('updateSet', { deadline: deadlines.request, params: { name }, body })
          .catch((error: unknown) => {
            throw setRefusal(error, name, present, spec);
          });
        tell(answer.notes);
        return await showSet(context, answer, waits ? deadlines.whole : undefined, 'update');
      }
      if (Object.keys(limits).length > 0) throw notASet(name);
      const body = { spec, rebuild, ifGeneration: before.generation };
      const answer = await context.call('updateVm', { deadline: deadlines.request, params: { name }, body });
      tell(answer.notes);
      return await showVm(context, answer, waits ? deadlines.whole : undefined, 'update');
    } catch (error) {
      const overtaken =
        error instanceof N3xError && error.code === ERROR_CODES.conflict && 'ifGeneration' in (error.details ?? {});
      if (!overtaken || attempt >= attempts) throw error;
    }
  }
}

/** `vm update NAME`. */
export async function update(context: Context, args: readonly string[], options: VmUpdateOptions): Promise<void> {
  const name = args[0] ?? '';
  const base = context.pathBase;
  const images = namesImages(options) ? await import('./image-flags.ts') : undefined;
  const [flags, files] = images?.namedImages(context, name, options) ?? [options, new Map()];
  const make = (before: VmView['spec']): unknown => changedSpec(before, name, flags, base);
  if (files.size > 0) {
    const found = await findEither(context, name, context.requestDeadline());
    await images?.uploadFiles(
      context,
      name,
      await checkedSpec(make('vm' in found ? found.vm.spec : found.set.template)),
      files,
    );
  }
  const { rebuild, wait } = options;
  await change(context, { name, rebuild: rebuild === true, waits: wait === true, flags: options, make }, ATTEMPTS);
}

/** `vm edit NAME`: once, since a text that somebody wrote must not be put over a change that they have not seen. */
export async function edit(
  context: Context,
  [name = '']: readonly string[],
  options: { readonly wait?: boolean },
): Promise<void> {
  const { editSpec } = await import('./edit-spec.ts');
  const make = (before: VmView['spec']): unknown => editSpec(context.terminal, name, before);
  await change(context, { name, rebuild: false, waits: options.wait === true, flags: {}, make }, 1);
}
