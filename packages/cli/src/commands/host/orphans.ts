/**
 * `host orphans` and `host orphans delete`: list and delete the things on a host that belong to no VM of the cluster.
 */

import type { FoundVmView, LeftVolumeView, OldCopyView, OrphanView, SetAsideView } from '@n3x/core/api/adoption-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { agree } from '../../invocation/consent.ts';
import type { Context } from '../../invocation/context.ts';
import { EXIT_CODES, ExitWith } from '../../output/exit-codes.ts';
import { renderTable } from '../../output/table.ts';
import { formatBytes, formatMemory } from '../../sdk/texts/memory.ts';
import { printable } from '../../sdk/texts/printable.ts';

/** Flags of `host orphans delete`. */
export interface CleanOptions {
  readonly dryRun?: true;
  readonly force?: true;
  readonly yes?: true;
}

interface HostOrphans {
  readonly host: string;
  readonly orphans: readonly OrphanView[];
  /** MicroVMs on the host that n3x does not manage. */
  readonly unmanaged: readonly FoundVmView[];
  /** Volumes that another cluster or another host left, or that the cluster has forgotten. */
  readonly left: readonly LeftVolumeView[];
  /** Files that n3x did not make, and so kept when it removed a VM or a volume from the host. */
  readonly setAside?: readonly SetAsideView[] | undefined;
  /** Former copies of volumes that have moved to another host. */
  readonly oldCopies?: readonly OldCopyView[] | undefined;
}

const KIND_NAMES: Readonly<Record<OrphanView['kind'], string>> = {
  process: 'process',
  unit: 'unit',
  unitSettings: 'unit settings',
  interface: 'interface',
  root: 'gc root',
  directory: 'directory',
  image: 'image',
};

function orphanTable(hosts: readonly HostOrphans[]): string {
  const rows = hosts.flatMap(({ host, orphans }) => orphans.map((orphan) => ({ host, orphan })));
  if (rows.length === 0) return '';
  return renderTable(
    [
      { head: 'HOST', cell: ({ host }) => host },
      { head: 'KIND', cell: ({ orphan }) => KIND_NAMES[orphan.kind] },
      { head: 'WHAT', cell: ({ orphan }) => printable(orphan.what) },
      { head: 'MADE BY', cell: ({ orphan }) => (orphan.ours ? 'n3x' : 'unknown') },
      { head: 'WHY', cell: ({ orphan }) => printable(orphan.why) },
    ],
    rows,
    false,
  );
}

function unmanagedTable(hosts: readonly HostOrphans[]): string {
  const rows = hosts.flatMap(({ host, unmanaged }) => unmanaged.map((vm) => ({ host, vm })));
  if (rows.length === 0) return '';
  const table = renderTable(
    [
      { head: 'HOST', cell: ({ host }) => host },
      { head: 'MICROVM', cell: ({ vm }) => printable(vm.name) },
      { head: 'PID', cell: ({ vm }) => (vm.pid === null ? '-' : String(vm.pid)) },
      { head: 'NOT MANAGED BY N3X', cell: ({ vm }) => printable(unmanagedText(vm)) },
    ],
    rows,
    false,
  );
  return `\n${table}`;
}

function unmanagedText({ adoptable, reason, leftBy }: FoundVmView): string {
  const what = adoptable ? 'can be adopted' : reason;
  return leftBy === undefined ? what : `made by ${leftBy}: ${what}`;
}

function leftVolumeTable(hosts: readonly HostOrphans[]): string {
  const rows = hosts.flatMap(({ host, left }) => left.map((volume) => ({ host, volume })));
  if (rows.length === 0) return '';
  const table = renderTable(
    [
      { head: 'HOST', cell: ({ host }) => host },
      { head: 'VOLUME', cell: ({ volume }) => printable(volume.what) },
      { head: 'NAME', cell: ({ volume }) => printable(volume.name ?? '-') },
      { head: 'OF MICROVM', cell: ({ volume }) => printable(volume.usedBy ?? '-') },
      { head: 'MADE BY', cell: ({ volume }) => printable(volume.leftBy) },
    ],
    rows,
    false,
  );
  return `\n${table}`;
}

function usedText({ usedBytes, mayBeLarger, isMounted }: SetAsideView): string {
  if (isMounted) return 'still mounted';
  return mayBeLarger ? `at least ${formatBytes(usedBytes)}` : formatBytes(usedBytes);
}

function setAsideTable(hosts: readonly HostOrphans[]): string {
  const rows = hosts.flatMap(({ host, setAside = [] }) => setAside.map((data) => ({ host, data })));
  if (rows.length === 0) return '';
  const table = renderTable(
    [
      { head: 'HOST', cell: ({ host }) => host },
      { head: 'SET ASIDE', cell: ({ data }) => (data.isMounted ? '-' : printable(data.what)) },
      { head: 'FROM', cell: ({ data }) => printable(data.owner) },
      { head: 'SIZE', cell: ({ data }) => usedText(data) },
      { head: 'PATH', cell: ({ data }) => printable(data.path) },
    ],
    rows,
    false,
  );
  if (rows.every(({ data }) => data.isMounted)) return table;
  return `${table}To get files back, move them out of PATH on that host. To delete them: n3xctl host orphans delete HOST NAME\n`;
}

function oldCopyTable(hosts: readonly HostOrphans[]): string {
  const rows = hosts.flatMap(({ host, oldCopies = [] }) => oldCopies.map((copy) => ({ host, copy })));
  if (rows.length === 0) return '';
  const table = renderTable(
    [
      { head: 'HOST', cell: ({ host }) => host },
      { head: 'OLD COPY OF', cell: ({ copy }) => copy.uid },
      { head: 'NAME', cell: ({ copy }) => copy.name },
      { head: 'VM', cell: ({ copy }) => copy.vm ?? '-' },
      { head: 'MOVED TO', cell: ({ copy }) => copy.movedTo },
      { head: 'DATA', cell: ({ copy }) => formatMemory(copy.dataMib) },
    ],
    rows,
    false,
  );
  return `${table}n3x deletes an old copy once its VM has run on the new host\n`;
}

function leftoverTables(hosts: readonly HostOrphans[]): string {
  const tables = [orphanTable(hosts), setAsideTable(hosts), oldCopyTable(hosts)].filter((table) => table !== '');
  return tables.length === 0 ? 'no leftovers of deleted microVMs\n' : tables.join('\n');
}

async function scanHost(context: Context, host: string): Promise<HostOrphans> {
  const params = { name: host };
  const orphans = await context.call('listOrphans', { params });
  const unmanaged = await context.call('listFound', { params });
  for (const pool of orphans.failedPools ?? []) context.note(`pool ${pool} of ${host} has failed, and may hold more`);
  return {
    host,
    orphans: orphans.items,
    unmanaged: unmanaged.items,
    left: orphans.left,
    setAside: orphans.setAside,
    oldCopies: orphans.oldCopies,
  };
}

/** `host orphans [NAME]`: of one host, or of all that are reachable. */
export async function orphans(context: Context, [name]: readonly string[]): Promise<void> {
  context.refuseStale();
  const hosts: HostOrphans[] = [];
  if (name !== undefined) {
    hosts.push(await scanHost(context, name));
  } else {
    const query = context.consistency;
    const all = await context.call('listHosts', { query });
    for (const host of all.items) {
      if (host.reachable) hosts.push(await scanHost(context, host.name));
      else context.note(`host ${host.name} is unreachable and was not searched`);
    }
  }
  await context.show(
    { hosts },
    {
      names: hosts.flatMap((host) => host.orphans.map(({ what }) => what)),
      text: () => leftoverTables(hosts) + unmanagedTable(hosts) + leftVolumeTable(hosts),
    },
  );
}

/** Deletes the named items: data that was set aside, or leftovers of another cluster or host. */
async function deleteNamed(
  context: Context,
  name: string,
  what: readonly string[],
  { dryRun, yes }: CleanOptions,
): Promise<void> {
  const list = what.map((one) => `${printable(one)}\n`).join('');
  if (dryRun === true) return context.show({ host: name, wouldClean: what }, { names: [...what], text: () => list });
  await agree(context, `${list}These are deleted with their data.`, name, yes === true);
  const answer = await context.call('cleanOrphans', { params: { name }, body: { all: false, left: [...what] } });
  for (const { orphan, message } of answer.failed) context.note(`${orphan.what}: not deleted: ${message}`);
  const text = () => answer.cleaned.map((one) => `${printable(one.what)}: cleaned\n`).join('');
  await context.show(answer, { names: answer.cleaned.map((one) => one.what), text });
  if (answer.failed.length > 0) throw new ExitWith(EXIT_CODES.refused);
}

/** Throws if the host has an orphan now that was not in the list that the user confirmed. */
function refuseUnseen(confirmed: readonly OrphanView[], current: readonly OrphanView[]): void {
  const unseen = current.find((one) => !confirmed.some(({ kind, what }) => kind === one.kind && what === one.what));
  if (unseen === undefined) return;
  throw new N3xError(
    ERROR_CODES.conflict,
    `nothing was deleted, because ${printable(unseen.what)} has become an orphan meanwhile: run the command again`,
  );
}

/** `host orphans delete NAME [WHAT...] [--dry-run] [--force] [--yes]`. */
export async function clean(context: Context, args: readonly string[], options: CleanOptions): Promise<void> {
  context.refuseStale();
  const [name = '', ...what] = args;
  if (what.length > 0) return deleteNamed(context, name, what, options);
  const all = options.force === true;
  const scan = () => context.call('listOrphans', { params: { name } });
  // `ours` means that n3x has made the orphan.
  const isWanted = ({ ours }: OrphanView) => ours || all;
  const found = await scan();
  const toDelete = found.items.filter(isWanted);
  const keptCount = found.items.length - toDelete.length;
  if (keptCount > 0) context.note(`${keptCount} more may not be from n3x, and are kept; --force deletes them too`);
  if (found.setAside !== undefined)
    context.note(`data that was set aside is deleted only by its name: see \`n3xctl host orphans ${name}\``);
  const table = (items: readonly OrphanView[]) =>
    orphanTable([{ host: name, orphans: items, unmanaged: [], left: [] }]);
  if (options.dryRun === true || toDelete.length === 0) {
    const text = () => (toDelete.length === 0 ? `host ${name}: nothing to clean\n` : table(toDelete));
    return context.show({ host: name, wouldClean: toDelete }, { names: toDelete.map(({ what }) => what), text });
  }
  await agree(context, `${table(toDelete)}These are deleted with their contents.`, name, options.yes === true);
  // The host deletes the orphans that it has by then, and the prompt may have been open for hours.
  if (options.yes !== true) refuseUnseen(toDelete, (await scan()).items.filter(isWanted));
  const answer = await context.call('cleanOrphans', { params: { name }, body: { all } });
  for (const { orphan, message } of answer.failed) context.note(`${orphan.what}: not deleted: ${message}`);
  await context.show(answer, {
    names: answer.cleaned.map(({ what }) => what),
    text: () => answer.cleaned.map(({ kind, what }) => `${KIND_NAMES[kind]} ${printable(what)}: cleaned\n`).join(''),
  });
  if (answer.failed.length > 0) throw new ExitWith(EXIT_CODES.refused);
}
