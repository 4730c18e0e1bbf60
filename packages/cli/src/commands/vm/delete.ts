/** `vm delete`: deletes VMs and sets. On a terminal, it asks before data is lost. */
import type { VmView } from '@n3x/core/api/schemas';
import type { SetView } from '@n3x/core/api/set-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { agree } from '../../invocation/consent.ts';
import type { Context } from '../../invocation/context.ts';
import { formatMemory } from '../../sdk/texts/memory.ts';
import { forEachVm } from '../../verbs/several.ts';
import { sortByStartOrder } from '../../verbs/start-order.ts';
import { findEither } from '../../verbs/vm-or-set.ts';
import { waitForSetGone } from '../../wait/set-wait.ts';
import { waitDeadlines, waitForVm } from '../../wait/vm-wait.ts';

export interface DeleteOptions {
  readonly keepVolumes?: true;
  readonly yes?: true;
  readonly wait?: boolean;
}

type Found = { readonly vm: VmView } | { readonly set: SetView };

/** Describes the volumes that are deleted with a VM or set. Undefined if there are none. n3x deletes no other data. */
function deletedVolumesText(found: Found): string | undefined {
  const { source } = 'vm' in found ? found.vm.spec : found.set.template;
  if ('set' in found && (source.kind === 'flake' || source.modules.length > 0)) return 'any volumes of each VM';
  // The cluster knows better than the spec which volumes are kept: attached ones always are.
  const volumes = ('vm' in found ? found.vm.volumes : undefined) ?? (source.kind === 'inline' ? source.volumes : []);
  const lost = volumes.filter(({ keep }) => keep !== true);
  if (lost.length === 0) return undefined;
  const names = lost.map(({ name, sizeMib }) => `${name} (${formatMemory(sizeMib)})`).join(', ');
  return `${lost.length === 1 ? 'volume' : 'volumes'} ${names}${'set' in found ? ' of each VM' : ''}`;
}

/**
 * Whether a VM may keep data on its host outside of volumes. `home` is the host that may hold such data. Without a
 * list in `data`, this assumes that the VM has such data.
 */
function mayHaveOtherData({ home, data }: VmView): boolean {
  return home !== undefined && (data?.some(({ keeping }) => keeping === 'host') ?? true);
}

/** Asks before data is lost, once for all VMs. */
async function confirm(context: Context, found: ReadonlyMap<string, Found>): Promise<void> {
  const losses = [...found].flatMap(([name, one]) => {
    const unsaved =
      'vm' in one && mayHaveOtherData(one.vm) && 'it has data outside of volumes, which is set aside on its host';
    const lossText = [deletedVolumesText(one), unsaved].filter(Boolean).join('; ');
    return lossText === '' ? [] : [`${'set' in one ? 'set' : 'vm'} ${name}: ${lossText}`];
  });
  if (losses.length === 0) return;
  const [only] = found.keys();
  const warning = `These are deleted with all their data:\n  ${losses.join('\n  ')}`;
  // To confirm, the user types the name of a single VM or set, and otherwise `yes`.
  await agree(context, warning, found.size === 1 && only !== undefined ? only : 'yes', false);
}

/** `vm delete NAME...`: VMs, or sets with their VMs. */
export async function remove(context: Context, args: readonly string[], options: DeleteOptions): Promise<void> {
  context.refuseStale();
  const keepsVolumes = options.keepVolumes === true;
  const waits = options.wait === true;
  let deadlines = waitDeadlines(context, waits);
  const found = new Map<string, Found>();
  const find = async (name: string): Promise<Found> => {
    const one = found.get(name) ?? (await findEither(context, name, deadlines.request));
    found.set(name, one);
    return one;
  };
  if (context.terminal.stdin.isTTY === true && !keepsVolumes && options.yes !== true) {
    // Unknown names are ignored here, and reported below.
    for (const name of args) await find(name).catch(ignoreNotFound);
    await confirm(context, found);
    // Restart the time limits, so that the user's time to answer does not count.
    deadlines = waitDeadlines(context, waits);
  }
  const query = keepsVolumes ? ({ keepVolumes: 'true' } as const) : {};
  await forEachVm(context, await sortByStartOrder(context, 'stop', args, deadlines.request), async (name) => {
    const one = await find(name);
    const request = { deadline: deadlines.request, params: { name }, query };
    const { changed, index, ...notes } = await ('vm' in one
      ? context.call('deleteVm', request)
      : context.call('deleteSet', request));
    context.showNotes(notes);
    // `forEachVm` calls this function to wait and report, after it has sent all requests.
    return async () => {
      if (waits && 'vm' in one)
        await waitForVm(context, { goal: 'gone', vm: { ...one.vm, modifiedIndex: index }, deadline: deadlines.whole });
      if (waits && 'set' in one) await waitForSetGone(context, one.set, index, deadlines.whole);
      const disks = deletedVolumesText(one);
      const fate = disks === undefined ? '' : keepsVolumes ? `; kept: ${disks}` : `, with ${disks}`;
      const done = waits ? 'deleted' : changed ? 'delete requested' : 'unchanged';
      const text = `${'set' in one ? 'set' : 'vm'} ${name}: ${done}${changed || waits ? fate : ''}\n`;
      return { name, value: { name, changed, index, ...notes }, text };
    };
  });
}

function ignoreNotFound(error: unknown): void {
  if (!(error instanceof N3xError) || error.code !== ERROR_CODES.notFound) throw error;
}
