/**
 * Finds and removes orphans: the remains of deleted microVMs on a host. n3x removes them only on request. Things that
 * n3x provably created are marked as such; the rest may belong to someone else.
 */

import { basename, join } from 'node:path';
import { readFile, readlink, rm } from '../../base/disk.ts';
import { type Exec, signalProcess } from '../../base/exec.ts';
import { exists, namesIn, unlessMissing } from '../../base/files.ts';
import { assertNoMounts } from '../../base/mounts.ts';
import { findStrayProcesses } from '../microvm/foreign-process.ts';
import type { Layout } from '../microvm/layout.ts';
import { readRunner } from '../microvm/runner.ts';
import { restoreUnit } from './supervise/unit-drop-in.ts';

/** Kinds of remains. `unitSettings` is n3x's drop-in for a VM's unit, and `root` is a garbage collection root. */
export type OrphanKind = 'process' | 'unit' | 'unitSettings' | 'interface' | 'root' | 'directory' | 'image';

/** A thing without an owner. */
export interface Orphan {
  readonly kind: OrphanKind;
  /** Its name: a path, a unit, an interface or a process id. */
  readonly what: string;
  /** Explains to the user why it has no owner. */
  readonly why: string;
  /** Whether n3x made it. */
  readonly ours: boolean;
}

/** Options of a search. */
export interface OrphanContext {
  readonly layout: Layout;
  readonly stateDir: string;
  readonly gcrootsDir: string;
  readonly exec: Exec;
  /** Whether to search systemd's units. */
  readonly systemd: boolean;
  /** Directory of unit changes that last until the next boot. */
  readonly runtimeUnits: string;
  /** Directory in which the kernel lists network interfaces. */
  readonly interfacesDir: string;
}

const CALL_TIMEOUT_MS = 30_000;
/** Names that the cluster gives to VM interfaces. */
const OUR_INTERFACE = /^n3x[0-9a-z]+x\d+$/;
/** Temporary directories that n3x makes while it creates or removes a VM. */
const OUR_DIRECTORY = /^\.(.+)\.(?:new|removed)$/;
/** Matches the name of a garbage collection root, and captures the name of its VM. */
const ROOT_NAME = /^(?:booted-|old-|\.source-|\.switched-\d+-)?(.+)$/;

/**
 * Finds everything without an owner. Skips the VMs in `busy`, which have an action in progress, and the network
 * interfaces in `interfaces`, which the cluster has assigned to VMs of this host.
 */
export async function findOrphans(
  context: OrphanContext,
  busy: ReadonlySet<string>,
  interfaces: ReadonlySet<string>,
): Promise<Orphan[]> {
  const parts = [
    await strayProcesses(context),
    context.systemd ? await strayUnits(context) : [],
    context.systemd ? await strayUnitSettings(context) : [],
    await strayInterfaces(context, interfaces),
    await strayRoots(context),
    await strayDirectories(context, busy),
  ];
  return parts.flat();
}

/** Removes an orphan. Rejects with the system's error, or with the message of the tool that it uses. */
export async function cleanOrphan(context: OrphanContext, orphan: Orphan): Promise<void> {
  const run = async (argv: readonly [string, ...string[]]) => {
    const { code, stderr, spawnError } = await context.exec(argv, { timeoutMs: CALL_TIMEOUT_MS });
    if (code !== 0) throw new Error(`${argv.join(' ')}: ${spawnError ?? (stderr.trim() || `exit code ${code}`)}`);
  };
  switch (orphan.kind) {
    case 'process':
      // If the process has ended since it was found, there is nothing to do.
      signalProcess(Number(orphan.what), 'SIGKILL');
      return;
    case 'unit':
      await run(['systemctl', 'stop', orphan.what]);
      await context.exec(['systemctl', 'reset-failed', orphan.what], { timeoutMs: CALL_TIMEOUT_MS });
      return;
    case 'unitSettings':
      await restoreUnit(context.runtimeUnits, orphan.what);
      await run(['systemctl', 'daemon-reload']);
      return;
    case 'interface':
      await run(['ip', 'link', 'delete', orphan.what]);
      return;
    case 'directory':
      return await cleanDirectory(context.layout, orphan.what);
    case 'root':
    case 'image':
      await rm(orphan.what, { force: true });
      return;
  }
}

/**
 * Removes a temporary directory of n3x. Rejects if it has mounts, or files that n3x did not make, which are set aside.
 * It may have those because earlier builds renamed a VM's whole directory before they emptied it.
 */
async function cleanDirectory(layout: Layout, path: string): Promise<void> {
  await assertNoMounts(path);
  const kept = await layout.clear(OUR_DIRECTORY.exec(basename(path))?.[1] ?? 'vm', path);
  if (kept !== undefined) throw new Error(`it has files that n3x did not make, which are now set aside in ${kept}`);
}

/** Processes that n3x started for a VM whose directory no longer exists. */
async function strayProcesses({ stateDir }: OrphanContext): Promise<Orphan[]> {
  const found = await findStrayProcesses(stateDir);
  return found.map(({ pid, directory }) => ({
    kind: 'process',
    what: String(pid),
    ours: true,
    why: `n3x started it in ${directory}, which no longer exists`,
  }));
}

async function strayUnits({ layout, exec }: OrphanContext): Promise<Orphan[]> {
  const listed = await exec(
    ['systemctl', 'list-units', '--all', '--plain', '--no-legend', '--no-pager', 'microvm@*.service'],
    { timeoutMs: CALL_TIMEOUT_MS },
  );
  const orphans: Orphan[] = [];
  for (const line of listed.stdout.split('\n')) {
    const [unit = '', , activeState] = line.trim().split(/\s+/);
    const name = /^microvm@(.+)\.service$/.exec(unit)?.[1];
    if (name === undefined || activeState === 'inactive' || (await hasDirectory(layout, name))) continue;
    orphans.push({ kind: 'unit', what: unit, why: `is ${activeState}, but there is no microVM ${name}`, ours: false });
  }
  return orphans;
}

async function strayUnitSettings({ layout, runtimeUnits }: OrphanContext): Promise<Orphan[]> {
  const orphans: Orphan[] = [];
  for (const entry of await namesIn(runtimeUnits)) {
    const name = /^microvm@(.+)\.service\.d$/.exec(entry)?.[1];
    if (name === undefined || !(await exists(join(runtimeUnits, entry, '50-n3x.conf')))) continue;
    const claim = (await hasDirectory(layout, name)) ? await layout.claim(name) : { kind: 'free' as const };
    // Skip a VM that n3x manages, or that another cluster or host has left (`left`).
    if (claim.kind === 'managed' || (claim.kind === 'foreign' && claim.left !== undefined)) continue;
    const why = `changes the unit of ${name}, which n3x does not manage`;
    orphans.push({ kind: 'unitSettings', what: `microvm@${name}.service`, why, ours: true });
  }
  return orphans;
}

/** Interfaces with a name from n3x that belong to no runner of this host. */
async function strayInterfaces(
  { layout, interfacesDir }: OrphanContext,
  assigned: ReadonlySet<string>,
): Promise<Orphan[]> {
  const names = (await namesIn(interfacesDir)).filter((name) => OUR_INTERFACE.test(name));
  if (names.length === 0) return [];
  const owned = new Set(assigned);
  for (const name of await layout.names()) {
    for (const link of ['current', 'booted', 'old'] as const) {
      const runner = await layout.readLink(name, link);
      if (runner !== undefined) for (const id of (await readRunner(runner)).interfaces) owned.add(id);
    }
  }
  const unused: string[] = [];
  for (const name of names) if (!owned.has(name) && !(await hasCarrier(interfacesDir, name))) unused.push(name);
  return unused.map((what) => ({
    kind: 'interface',
    what,
    why: 'no microVM on this host has an interface with this name',
    ours: true,
  }));
}

/** Whether a process has the interface open, as a hypervisor has its tap. */
async function hasCarrier(interfacesDir: string, name: string): Promise<boolean> {
  // The kernel answers EINVAL while the interface is down.
  const carrier = await unlessMissing(readFile(join(interfacesDir, name, 'carrier'), 'utf8'), 'EINVAL');
  return carrier?.trim() === '1';
}

/** Dangling links that once protected runners from the garbage collector. */
async function strayRoots({ gcrootsDir, stateDir }: OrphanContext): Promise<Orphan[]> {
  const orphans: Orphan[] = [];
  for (const entry of await namesIn(gcrootsDir)) {
    const path = join(gcrootsDir, entry);
    const target = await unlessMissing(readlink(path), 'EINVAL');
    const name = ROOT_NAME.exec(entry)?.[1] ?? entry;
    // A link that points elsewhere does not belong to this state directory.
    if (target === undefined || !target.startsWith(`${stateDir}/`) || (await exists(target))) continue;
    // n3x and microvm.nix's own command make the same links, so the origin is unknown.
    orphans.push({ kind: 'root', what: path, why: `points to a link of ${name} that no longer exists`, ours: false });
  }
  return orphans;
}

/** Temporary directories that an interruption has left, and the images of microVMs without a runner. */
async function strayDirectories({ layout, stateDir }: OrphanContext, busy: ReadonlySet<string>): Promise<Orphan[]> {
  const orphans: Orphan[] = [];
  for (const entry of await namesIn(stateDir)) {
    const path = join(stateDir, entry);
    const interruptedVm = OUR_DIRECTORY.exec(entry)?.[1];
    if (interruptedVm !== undefined) {
      if (!busy.has(interruptedVm)) {
        orphans.push({
          kind: 'directory',
          what: path,
          why: `n3x was interrupted while it created or removed ${interruptedVm}`,
          ours: await layout.isOwn(interruptedVm, path),
        });
      }
      continue;
    }
    if (!(await layout.names()).includes(entry) || busy.has(entry)) continue;
    const claim = await layout.claim(entry);
    // Skip a VM that n3x manages, or that another cluster or host has left (`left`).
    if (claim.kind === 'managed' || (claim.kind === 'foreign' && claim.left !== undefined)) continue;
    if ((await exists(join(path, 'current'))) || (await layout.isDeclarative(entry))) continue;
    for (const image of (await namesIn(path)).filter((file) => file.endsWith('.img'))) {
      const why = `${entry} has no runner and is not managed by n3x, so nothing uses its image`;
      orphans.push({ kind: 'image', what: join(path, image), why, ours: false });
    }
  }
  return orphans;
}

async function hasDirectory(layout: Layout, name: string): Promise<boolean> {
  return (await layout.names()).includes(name);
}
