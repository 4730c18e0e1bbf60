/** `vm create`: creates a VM, or with `--count` a set. */

import type { VmCreateRequest, VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { harmsIn } from '@n3x/core/model/consent';
import type { Context } from '../../invocation/context.ts';
import { placementText } from '../../output/placement-text.ts';
import { vmLine } from '../../output/vm-text.ts';
import type { Deadline } from '../../sdk/client/deadline.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { namesImages, withMachine } from '../../sdk/requests/boot.ts';
import { parseSetLimits, type SetFlags } from '../../sdk/requests/set-limits.ts';
import { callerKeys } from '../../sdk/requests/ssh-keys.ts';
import { withExistingSettings } from '../../sdk/requests/vm-defaults.ts';
import { checkedSpec, sendWithFlagErrors, type VmCreateFlags, vmRequest } from '../../sdk/requests/vm-request.ts';
import { filesText, guestText, keepsAllFiles } from '../../sdk/texts/guest-text.ts';
import { findEither, showSet } from '../../verbs/vm-or-set.ts';
import { volumeRef } from '../../verbs/volume-reference.ts';
import { waitDeadlines, waitForVm } from '../../wait/vm-wait.ts';
import { parseCount } from './sets.ts';
import { nameTaken } from './taken-name.ts';

export interface VmCreateOptions extends VmCreateFlags, SetFlags {
  readonly wait?: boolean;
  readonly dryRun?: true;
  readonly count?: string;
  readonly like?: string;
  readonly ready?: string;
}

/** `vm create NAME`. */
export async function create(context: Context, args: readonly string[], options: VmCreateOptions): Promise<void> {
  context.refuseStale();
  const name = args[0] ?? '';
  const { env } = context.terminal;
  const findVolume = async (text: string) => {
    const ref = await volumeRef(context, text);
    const query = { consistency: 'linearizable' } as const;
    return context.call('getVolume', { params: { ref }, query });
  };
  // Load the code for images only if a flag names one. `files` are the local files that must be uploaded as images.
  const images = namesImages(options) ? await import('./image-flags.ts') : undefined;
  const [flags, files] = images?.replaceImagePaths(context, name, options) ?? [options, new Map()];
  const requestFor = (given: VmCreateFlags) =>
    vmRequest(name, given, context.pathBase, findVolume, () => callerKeys(env));
  // `limits` are the `--max-unavailable` and `--on-failure` of the set that `--like` copies.
  const [baseRequest, limits] =
    options.like === undefined
      ? [await requestFor(flags), {}]
      : await (await import('./like.ts')).requestLike(context, name, options.like, flags);
  if (files.size > 0) {
    if (options.dryRun) throw new UsageError('--dry-run sends no file: first run `n3xctl image create NAME FILE`');
    await images?.uploadFiles(context, name, await checkedSpec(baseRequest.spec), files);
  }
  const image = flags.image === undefined ? undefined : await images?.findImage(context, name, flags.image);
  // An image that was made from a VM records that VM's hardware, which supplies defaults for the flags.
  const hasMachine = image?.machine !== undefined && options.like === undefined;
  const request = hasMachine ? await requestFor(withMachine(flags, image)) : baseRequest;
  images?.fitDisk(request, options, image);
  await sendWithFlagErrors(request, () => send(context, request, { ...(options.count && limits), ...options }));
}

/** Creates the VM or set, or with `--dry-run` only plans it, and prints the result. */
async function send(context: Context, request: VmCreateRequest, options: VmCreateOptions): Promise<void> {
  const { name } = request;
  if (options.count !== undefined) return await createSet(context, request, options.count, options);
  if (Object.keys(parseSetLimits(options)).length > 0) {
    throw new UsageError('--max-unavailable and --on-failure are for sets: give --count too');
  }
  if (options.dryRun === true) {
    const placement = await context.call('planVm', { body: request });
    const text = () =>
      `${placementText(placement, context.paint, Date.now(), context.options.output === 'wide')}\nnothing was changed\n`;
    context.showNotes(placement);
    context.foretellConsent(harmsIn(placement));
    return await context.show({ request, placement }, { names: [name], text });
  }
  const deadlines = waitDeadlines(context, options.wait === true);
  const ask = (spec: VmCreateRequest['spec']) =>
    context.call('createVm', { deadline: deadlines.request, body: { ...request, spec } });
  const answer = await createIdempotently(context, request, options, deadlines.request, ask);
  context.showNotes(answer);
  const vm =
    options.wait === true
      ? await waitForVm(context, {
          goal: options.start ? 'running' : 'stopped',
          vm: answer.vm,
          deadline: deadlines.whole,
        })
      : answer.vm;
  // With the readiness `process`, the wait ends as soon as QEMU runs. Say so, unless the user chose that with
  // `--ready`.
  if (options.wait && options.start && options.image && !options.ready && vm.spec.readiness.type === 'process') {
    const advice = `if it has qemu-guest-agent, \`n3xctl vm update ${name} --ready agent\` lets n3x detect the end of the boot`;
    context.tell(`QEMU runs, but the guest may still be booting: ${advice}`);
  }
  const { changed, index, notes, noteCodes } = answer;
  await context.show(
    { vm, changed, index, ...(notes === undefined ? {} : { notes, noteCodes }) },
    { names: [name], text: () => createdLine(vm, changed, options, noteCodes) },
  );
}

/**
 * Formats the result: what was done, the VM's resources, and how to log in. The last two are left out for a VM from the
 * user's own flake, because n3x does not know them.
 */
function createdLine(
  vm: VmView,
  changed: boolean,
  { sshKey = [] }: VmCreateOptions,
  noteCodes?: readonly string[],
): string {
  const line = vmLine(vm, changed ? 'created' : 'unchanged');
  const guest = guestText(vm, noteCodes);
  if (guest === '') return line;
  // Add `-i`, because ssh does not find a key outside its default locations.
  const [, key] = (sshKey.length === 1 && /^([\w./~-]+)\.pub$/.exec(sshKey[0] ?? '')) || [];
  return `${line.trimEnd()}; ${guest}${key === undefined ? '' : ` -i ${key}`}\n`;
}

/**
 * Sends the create request through `ask`. If the name exists with different settings, retries with the existing values
 * in place of the defaults. So a repeated command succeeds even if the defaults have changed.
 */
async function createIdempotently<T>(
  context: Context,
  { name, spec }: VmCreateRequest,
  options: VmCreateOptions,
  deadline: Deadline,
  ask: (spec: VmCreateRequest['spec']) => Promise<T>,
): Promise<T> {
  try {
    return await ask(spec);
  } catch (error) {
    const differs =
      error instanceof N3xError && error.code === ERROR_CODES.conflict && 'fields' in (error.details ?? {});
    if (!differs || (options.flake ?? options.like) !== undefined) throw error;
    const found = await findEither(context, name, deadline);
    const retrySpec = withExistingSettings(spec, options, 'vm' in found ? found.vm.spec : found.set.template);
    const explained = (refusal: unknown) => ('vm' in found ? nameTaken(refusal, found.vm) : refusal);
    if (retrySpec === undefined) throw explained(error);
    return await ask(retrySpec).catch((refusal: unknown) => {
      throw explained(refusal);
    });
  }
}

/** `vm create NAME --count N`: a set, and VMs of it. */
async function createSet(
  context: Context,
  request: VmCreateRequest,
  count: string,
  options: VmCreateOptions,
): Promise<void> {
  const { name, power } = request;
  const body = (template: VmCreateRequest['spec']) => ({
    name,
    template,
    replicas: parseCount(count),
    power,
    ...parseSetLimits(options),
  });
  if (options.dryRun === true) {
    const asked = body(request.spec);
    const placement = await context.call('planSet', { body: asked });
    const { setPlacementText } = await import('../../output/set-placement-text.ts');
    const text = () => `${setPlacementText(placement, context.paint)}\nnothing was changed\n`;
    context.showNotes(placement);
    context.foretellConsent(harmsIn(placement));
    return await context.show({ request: asked, placement }, { names: [name], text });
  }
  const deadlines = waitDeadlines(context, options.wait === true);
  const ask = (template: VmCreateRequest['spec']) =>
    context.call('createSet', { deadline: deadlines.request, body: body(template) });
  const answer = await createIdempotently(context, request, options, deadlines.request, ask);
  const { source } = answer.set.template;
  context.showNotes(answer);
  if (source.kind === 'inline' && !keepsAllFiles(source)) {
    context.tell(`each of its VMs: ${filesText(source, answer.noteCodes)}`);
  }
  await showSet(context, answer, options.wait === true ? deadlines.whole : undefined, 'create');
}
