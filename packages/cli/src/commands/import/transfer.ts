/**
 * Creates a planned VM in the cluster. Its disks are uploaded as temporary images, which are deleted once the volumes
 * exist. An image's name identifies its VM and the attempt, so the next attempt finds what a killed n3xctl has left
 * behind.
 */
import { createHash, randomBytes } from 'node:crypto';
import type { VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { localName, projectOf, qualifiedName } from '@n3x/core/model/vm/vm-name';
import { DEFAULT_POOL } from '@n3x/core/model/volume/volume';
import { type Context, REQUEST_TIMEOUT_MS, WAIT_TIMEOUT_MS } from '../../invocation/context.ts';
import { CommandFailure, Interrupted } from '../../output/error-report.ts';
import { Deadline } from '../../sdk/client/deadline.ts';
import { pollWithProgress } from '../../wait/poll.ts';
import { waitForVm } from '../../wait/vm-wait.ts';
import { uploadImage } from '../image/upload.ts';
import { checkUnchanged } from './contents.ts';
import { applyExtras, protect } from './extras.ts';
import { MIB } from './foreign-vm.ts';
import type { Plan } from './plan.ts';

/** Maximum time for the host to create the volumes. */
const VOLUMES_TIMEOUT_MS = 24 * 3_600_000;
/** How long the host may keep failing before the import gives up. */
const FAILING_MS_MAX = 60_000;

/** The imported VM, and notes about the settings that could not be applied. */
interface Imported {
  readonly vm: VmView;
  readonly notes: readonly string[];
}

/** Returns the name prefix that the temporary images of all attempts to import this VM share. */
function imagePrefixOf(name: string): string {
  return `import-${createHash('sha256').update(name).digest('hex').slice(0, 10)}-`;
}

async function findVm(context: Context, name: string, deadline: Deadline): Promise<VmView | undefined> {
  try {
    return await context.call('getVm', { deadline, params: { name } });
  } catch (error) {
    if (error instanceof N3xError && error.code === ERROR_CODES.notFound) return undefined;
    throw error;
  }
}

/** Whether a volume of the VM still waits for an image with this prefix, and nobody has started or changed the VM. */
function isUnfinished({ generation, power, spec: { source }, volumes = [] }: VmView, prefix: string): boolean {
  if (generation > 1 || power !== 'stopped' || source.kind !== 'inline') return false;
  return source.volumes.some(({ image }, at) => image?.startsWith(prefix) && volumes[at]?.created === false);
}

/**
 * Deletes the VM if its import is unfinished, and then the unused images with this prefix. It uses a fresh deadline, so
 * it also works after `--timeout` has expired.
 */
async function cleanUp(context: Context, name: string, prefix: string): Promise<void> {
  const deadline = new Deadline(REQUEST_TIMEOUT_MS);
  const vm = await findVm(context, name, deadline);
  if (vm !== undefined && isUnfinished(vm, prefix)) await context.call('deleteVm', { deadline, params: { name } });
  const { items } = await context.call('listImages', { deadline, query: { project: projectOf(name) } });
  const unused = items.filter((one) => localName(one.name).startsWith(prefix) && one.neededBy.length === 0);
  await Promise.all(
    unused.map(({ name, id }) => context.call('deleteImage', { deadline, params: { name }, query: { id } })),
  );
}

/**
 * Makes sure that no VM has the name. Unless this is a dry run, it removes the leftovers of earlier attempts, and waits
 * for a VM that is being deleted. Rejects if the name stays in use.
 */
export async function ensureNameFree(context: Context, name: string, isDryRun: boolean): Promise<void> {
  if (!isDryRun) await cleanUp(context, name, imagePrefixOf(name));
  const vm = await findVm(context, name, context.requestDeadline());
  if (vm === undefined) return;
  if (isDryRun && isUnfinished(vm, imagePrefixOf(name)))
    throw new N3xError(ERROR_CODES.conflict, `VM ${name} is an unfinished import: replace it without --dry-run`);
  if (!vm.deleting || isDryRun) {
    // An earlier import may be complete although n3xctl was killed, because the host finishes the volumes on its own.
    const { source } = vm.spec;
    const isImported =
      source.kind === 'inline' && source.volumes.some(({ image }) => image?.startsWith(imagePrefixOf(name)));
    const origin = isImported && vm.volumes?.every(({ created }) => created) ? ' from a complete import' : '';
    throw new N3xError(
      ERROR_CODES.conflict,
      `VM ${name} exists${origin}: choose another name with --as, or delete it first`,
    );
  }
  await waitForVm(context, { goal: 'gone', vm, deadline: context.deadline(WAIT_TIMEOUT_MS) });
}

/**
 * Asks the cluster which host would take the VM. Rejects if no host has capacity without preempting a VM. Prefers a
 * host with space for twice the volumes, because images and volumes coexist during the import.
 */
export async function chooseHost(
  context: Context,
  name: string,
  { spec }: Plan,
  to: string | undefined,
): Promise<{ host: string; notes: string[] }> {
  const hostForSize = async (sizeFactor: number) => {
    const volumes = spec.source.volumes.map((one) => ({ ...one, sizeMib: one.sizeMib * sizeFactor }));
    const asked = { ...spec, source: { ...spec.source, volumes }, placement: { host: to } };
    const {
      choice,
      displaces,
      summary,
      notes = [],
    } = await context.call('planVm', { body: { name, spec: asked, power: 'stopped' } });
    if (choice !== null && displaces.length === 0) return { host: choice, notes };
    throw new CommandFailure(ERROR_CODES.refused, `no host takes VM ${name} now: ${summary}`, {
      hint: 'change the configuration, or choose a host and a pool with --to and --pool',
    });
  };
  const { host, notes } = await hostForSize(1).catch((error: unknown) => {
    // An error with the detail `mac` means that the cluster already uses one of the VM's MACs.
    if (!(error instanceof N3xError) || error.details?.['mac'] === undefined) throw error;
    throw new CommandFailure(error.code, error.message, { hint: 'for a second copy, add --new-macs' });
  });
  return await hostForSize(2).catch((error: unknown) => {
    if (!(error instanceof N3xError) || error.code !== ERROR_CODES.refused) throw error;
    return {
      host,
      notes: [...notes, 'the data counts twice during the import: with full disks, pool or quota will be too small'],
    };
  });
}

/**
 * Waits until the host has created all volumes. Rejects if the VM is deleted, or its host keeps failing for
 * `FAILING_MS_MAX`.
 */
function waitForVolumes(context: Context, { name, uid }: VmView): Promise<VmView> {
  const deadline = context.deadline(VOLUMES_TIMEOUT_MS);
  let problem = '';
  let retryDeadline = new Deadline(FAILING_MS_MAX);
  const waitStatus = () => ({ what: `the volumes of ${name}${problem && ` (${problem})`}`, show: 'n3xctl vm list' });
  return pollWithProgress(context, deadline, waitStatus, async () => {
    const vm = await findVm(context, name, context.requestDeadline());
    if (vm?.uid !== uid || vm.deleting)
      throw new N3xError(ERROR_CODES.conflict, `VM ${name} was deleted during its import`);
    if (vm.volumes?.every(({ created }) => created)) return vm;
    // `building` is normal progress. In any other phase, the VM's status says what is wrong.
    problem =
      vm.phase === 'lost' || vm.hostName === null
        ? 'its host is unreachable'
        : vm.phase === 'building'
          ? ''
          : vm.status.message;
    if (problem === '') retryDeadline = new Deadline(FAILING_MS_MAX);
    if (retryDeadline.passed)
      throw new N3xError(ERROR_CODES.storage, `VM ${name} does not get its volumes: ${problem}`);
    return undefined;
  });
}

/** Uploads each volume's data as a temporary image, creates the VM from those images, and waits for its volumes. */
async function uploadAndCreate(
  context: Context,
  name: string,
  plan: Plan,
  host: string,
  prefix: string,
): Promise<Imported> {
  const { spec, contents } = plan;
  const volumes = [...spec.source.volumes];
  for (const [at, volume] of volumes.entries()) {
    const content = contents.get(volume.name);
    if (content === undefined) continue;
    const image = `${prefix}${at}`;
    const uploaded = await uploadImage(context, {
      name: qualifiedName(projectOf(name), image),
      from: content.from,
      host,
      pool: volume.pool ?? DEFAULT_POOL,
      // Only x86 guests are imported, so the host need not guess the architecture from the files on the disk.
      system: 'x86_64-linux',
      /** Do not copy the temporary image to other hosts in advance. */
      spares: false,
      ...(content.isRaw && { format: 'raw' }),
    }).catch((error: unknown) => {
      if (!(error instanceof N3xError)) throw error;
      throw new N3xError(error.code, `cannot import ${volume.name} from ${content.shown}: ${error.message}`, {
        cause: error,
      });
    });
    await checkUnchanged(contents.values());
    const sizeMib = Math.ceil((uploaded.content?.bytes ?? content.bytes) / MIB);
    // A disk gets the size of its data. The UEFI and TPM volumes have no bus, and keep at least their planned size.
    volumes[at] = { ...volume, image, sizeMib: volume.bus === undefined ? Math.max(volume.sizeMib, sizeMib) : sizeMib };
  }
  context.terminal.interrupted.throwIfAborted();
  const { vm } = await context.call('createVm', {
    body: { name, spec: { ...spec, source: { ...spec.source, volumes } }, power: 'stopped' },
  });
  const notes = await applyExtras(context, vm, plan);
  if (contents.size > 0) {
    // The scheduler gives a stopped VM no host, and only a host creates volumes.
    await context.call('placeVm', { params: { name }, body: { host } });
    await waitForVolumes(context, vm);
  }
  // Restart `--timeout`, so that the upload does not count against it.
  context.restartClock();
  notes.push(...(await protect(context, name, plan)));
  return { vm: await context.call('getVm', { params: { name } }), notes };
}

/**
 * Creates the stopped VM with its volumes on `host`. Always deletes the temporary images, and after a failure also the
 * unfinished VM.
 */
export async function transfer(context: Context, name: string, plan: Plan, host: string): Promise<Imported> {
  // Let the clean-up below run before a signal ends the process.
  using _ = context.terminal.delayExit?.();
  const prefix = `${imagePrefixOf(name)}${randomBytes(3).toString('hex')}-`;
  try {
    return await uploadAndCreate(context, name, plan, host, prefix);
  } catch (error) {
    if (context.terminal.interrupted.aborted) throw new Interrupted('stopped the import', 'you can repeat it');
    if (!(error instanceof N3xError)) throw error;
    throw new CommandFailure(error.code, error.message, {
      hint: 'n3x has only read the original, and you can repeat the import',
      cause: error,
    });
  } finally {
    await cleanUp(context, name, prefix).catch(() =>
      context.note(`note: images named ${prefix}* may remain: the same command deletes them`),
    );
  }
}
