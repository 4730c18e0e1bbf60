/** `vm update`, `edit` and `revert`: change the spec of a VM, or the template of a set. */

import { isDeepStrictEqual } from 'node:util';
import type { RouteResult } from '@n3x/core/api/routes';
import type { VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { FENCE_FIELDS } from '@n3x/core/model/pending/pending';
import type { Context } from '../../invocation/context.ts';
import { Deadline } from '../../sdk/client/deadline.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { namesImages } from '../../sdk/requests/boot.ts';
import { droppedItemNotes, namedHarms, withFittingNotes } from '../../sdk/requests/named-harms.ts';
import { parseSetLimits, type SetFlags } from '../../sdk/requests/set-limits.ts';
import { changedSpec, keptFailover } from '../../sdk/requests/vm-change.ts';
import { checkedSpec, type VmFlags } from '../../sdk/requests/vm-request.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { findEither, showSet, showVm } from '../../verbs/vm-or-set.ts';
import { waitDeadlines } from '../../wait/vm-wait.ts';

export interface VmUpdateOptions extends VmFlags, SetFlags {
  readonly rebuild?: true;
  readonly atNextStart?: true;
  readonly dryRun?: true;
  readonly wait?: boolean;
}

/** Maximum attempts of an update that conflicts with concurrent changes. */
const ATTEMPTS = 3;

/** A requested change to a VM or set. */
interface Change {
  readonly name: string;
  readonly rebuild: boolean;
  readonly waits: boolean;
  readonly flags: SetFlags & Pick<VmUpdateOptions, 'dryRun' | 'atNextStart'>;
  /**
   * Builds the new spec from the current spec, which includes the pending changes. The result is validated afterwards.
   */
  readonly make: (before: VmView['spec'], vm?: VmView) => unknown;
  /** Set if `make` only applies flags. It can then be called again, which opening an editor cannot. */
  readonly hasFlags?: true;
  /** Replaces `update` as the verb in the printed result. */
  readonly verb?: 'revert';
}

/** The error for flags of sets on a VM. */
export function notASet(name: string): UsageError {
  return new UsageError(`--max-unavailable and --on-failure are for sets, and ${name} is a VM`);
}

/** Shows what an update would do. */
async function showDryRun(
  context: Context,
  name: string,
  answer: RouteResult<'updateVm'> | RouteResult<'updateSet'>,
): Promise<void> {
  const { fieldLines } = await import('../../output/plan-text.ts');
  const { changed, fields = [], notes = [] } = answer;
  const head = `${'vm' in answer ? 'vm' : 'set'} ${name}: ${changed ? 'would change' : 'unchanged'}\n`;
  const lines = [...fields.flatMap(fieldLines), ...notes].map((line) => `    ${printable(line)}\n`);
  await context.show(answer, { names: [name], text: () => `${head}${lines.join('')}nothing was changed\n` });
}

/**
 * Whether the flags request a value that is already pending. Without `--at-next-start`, that means the user wants it
 * applied now.
 */
async function repeatsPending({ spec, pending }: VmView, make: Change['make']): Promise<boolean> {
  const valueIn = (of: unknown, field: string) =>
    field.split('.').reduce((part, key) => Reflect.get(Object(part), key), of);
  try {
    // Apply the flags to the running spec, and compare the result with the pending spec, field by field.
    const flagsOnRunningSpec = await checkedSpec(make(spec));
    const fields = pending?.fields.filter((field) => !FENCE_FIELDS.includes(field)) ?? [];
    return fields.some((field) => isDeepStrictEqual(valueIn(flagsOnRunningSpec, field), valueIn(pending?.spec, field)));
  } catch (error) {
    // The flags may not be valid for the running spec, for example if they remove a port that is only pending.
    if (error instanceof UsageError) return false;
    throw error;
  }
}

/** The part of a request that says when a VM gets its changes. */
async function whenOf(vm: VmView, { flags, make, hasFlags }: Change): Promise<{ when?: 'nextStart' | 'now' }> {
  if (flags.atNextStart) return vm.power === 'running' ? { when: 'nextStart' } : {};
  if (vm.pending === undefined || !hasFlags) return {};
  return (await repeatsPending(vm, make)) ? { when: 'now' } : {};
}

/**
 * Returns the error for `--at-next-start` on a set. A set tests each change on one VM after another, so it cannot defer
 * the change to their next starts.
 */
function atNextStartError(name: string): UsageError {
  return new UsageError(
    `--at-next-start is for single VMs, and the set ${name} restarts its VMs a few at a time: leave it out, or stop the set first`,
  );
}

/** Reads the VM or set, and sends its new spec. */
async function send(context: Context, specChange: Change, requestDeadline: Deadline) {
  let deadline = requestDeadline;
  const { name, rebuild, flags, make } = specChange;
  const limits = parseSetLimits(flags);
  const found = await findEither(context, name, deadline);
  if (flags.atNextStart && 'set' in found && found.set.power !== 'stopped') throw atNextStartError(name);
  const currentSpec = 'vm' in found ? (found.vm.pending ?? found.vm).spec : found.set.template;
  const newSpec = await checkedSpec(await make(currentSpec, 'vm' in found ? found.vm : undefined));
  const asked = 'set' in found ? (await import('../k3s/parts.ts')).keepingK3s(found.set, newSpec) : newSpec;
  // Keep the failover mode, whose default may change with the new spec. A VM without a host has no fixed mode yet.
  const failoverToKeep = 'vm' in found && found.vm.assignment === null ? {} : await keptFailover(currentSpec, asked);
  const dropped = droppedItemNotes(name, currentSpec, asked, flags);
  if (flags.dryRun)
    context.warn(dropped.map(({ message }) => `this needs your consent, or --yes: ${printable(message)}`));
  else if (dropped.length > 0) {
    const leftMs = deadline.remainingMs();
    await (await import('../../invocation/consent.ts')).agreeToHarms(context, dropped);
    deadline = new Deadline(leftMs);
  }
  const request = { deadline, params: { name }, dryRun: flags.dryRun, named: namedHarms(flags) };
  const spec = { ...asked, ...failoverToKeep };
  if ('set' in found) {
    const body = { template: spec, rebuild, ...limits, ifGeneration: found.set.generation };
    return await context.call('updateSet', { ...request, body });
  }
  if (Object.keys(limits).length > 0) throw notASet(name);
  const body = { spec, rebuild, ...(await whenOf(found.vm, specChange)), ifGeneration: found.vm.generation };
  return await context.call('updateVm', { ...request, body });
}

function isDeferred({ pending }: VmView, { flags }: Change): boolean {
  return flags.atNextStart === true && pending !== undefined;
}

/**
 * Sends the change and shows the result. Tries up to `attempts` times if somebody else changes the VM or set meanwhile.
 */
async function change(context: Context, asked: Change, attempts: number): Promise<void> {
  context.refuseStale();
  const deadlines = waitDeadlines(context, asked.waits);
  const waitDeadline = asked.waits ? deadlines.whole : undefined;
  for (let attempt = 1; ; attempt++) {
    try {
      const answer = withFittingNotes(await send(context, asked, deadlines.request), asked.flags);
      if (asked.flags.dryRun) return await showDryRun(context, asked.name, answer);
      context.warn(answer.notes ?? []);
      return await ('vm' in answer
        ? showVm(context, answer, waitDeadline, asked.verb ?? (isDeferred(answer.vm, asked) ? 'putOff' : 'update'))
        : showSet(context, answer, waitDeadline, 'update'));
    } catch (error) {
      const isConflict =
        error instanceof N3xError && error.code === ERROR_CODES.conflict && 'ifGeneration' in (error.details ?? {});
      if (!isConflict || attempt >= attempts) throw error;
    }
  }
}

/** `vm update NAME`. */
export async function update(context: Context, args: readonly string[], options: VmUpdateOptions): Promise<void> {
  const name = args[0] ?? '';
  const base = context.pathBase;
  const images = namesImages(options) ? await import('./image-flags.ts') : undefined;
  const [flags, files] = images?.replaceImagePaths(context, name, options) ?? [options, new Map()];
  const make = (before: VmView['spec']): unknown => changedSpec(before, name, flags, base);
  if (files.size > 0) {
    if (options.dryRun) throw new UsageError('--dry-run sends no file: first run `n3xctl image create NAME FILE`');
    const found = await findEither(context, name, context.requestDeadline());
    const currentSpec = 'vm' in found ? (found.vm.pending ?? found.vm).spec : found.set.template;
    const { image = '' } = flags;
    const usesImageAlready =
      currentSpec.source.kind === 'inline' && currentSpec.source.volumes.some((one) => one.image === image);
    const spec = await checkedSpec(make(currentSpec));
    // Refuse now, because the update would be refused after the upload.
    if (files.has(image) && !usesImageAlready)
      throw new UsageError(
        '--image: an update sends no new disk: run `n3xctl image create NAME FILE`, and give that name',
      );
    await images?.uploadFiles(context, name, spec, files);
  }
  const { rebuild, wait } = options;
  await change(
    context,
    { name, rebuild: rebuild === true, waits: wait === true, flags: options, make, hasFlags: true },
    ATTEMPTS,
  );
}

/** `vm edit NAME`. It never retries, because the edited spec must not overwrite a change that the user has not seen. */
export async function edit(
  context: Context,
  [name = '']: readonly string[],
  options: Pick<VmUpdateOptions, 'wait' | 'atNextStart'>,
): Promise<void> {
  const { editSpec } = await import('./edit-spec.ts');
  const make = (before: VmView['spec']): unknown => editSpec(context.terminal, name, before);
  await change(context, { name, rebuild: false, waits: options.wait === true, flags: options, make }, 1);
}

/** `vm revert NAME [CHANGE...]`. */
export async function revert(context: Context, [name = '', ...names]: readonly string[]): Promise<void> {
  const { revertedSpec } = await import('../../sdk/requests/pending.ts');
  const make = (_: unknown, vm?: VmView): unknown => {
    if (vm === undefined) throw new UsageError(`${name} is a set, and only single VMs have pending changes`);
    return revertedSpec(vm, names);
  };
  await change(context, { name, rebuild: false, waits: false, flags: {}, make, verb: 'revert' }, ATTEMPTS);
}
