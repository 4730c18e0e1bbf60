/** Jobs that read a backup or a file, or that tidy a repository. */
import { PassThrough } from 'node:stream';
import { N3xError } from '@n3x/core/base/errors';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Manifest } from '@n3x/core/model/backup-job';
import { type Vm, vmVolumes } from '@n3x/core/model/vm';
import { shortId } from '@n3x/core/model/vm-backups';
import { intoImages, readArchive, type Sink } from './archive.ts';
import { listStored } from './catalog.ts';
import { expired, inUse } from './expiry.ts';
import { type Done, sizeText, until, type Work } from './job.ts';
import { ResticError } from './restic.ts';

/** Time limits in ms: for the log to learn of new images, and for the VM of a test to be built and to boot. */
const [REPORT_MS, TEST_MS] = [10 * 60_000, 120 * 60_000];
/** Most snapshots in one command line. */
const FORGET_MAX = 500;

/** Reads the whole backup of the job. */
async function readBackup(work: Work, sink: Sink): Promise<void> {
  const id = work.job.backup ?? '';
  const restic = work.restic();
  const output = new PassThrough();
  let failure: unknown;
  const dumping = restic
    .run(['dump', '--no-lock', '--archive', 'tar', id, '/'], { output })
    .catch((error: unknown) => {
      failure = error;
    })
    .finally(() => output.end());
  try {
    await readArchive(output, `backup ${shortId(id)}`, sink);
  } catch (error) {
    // When restic has given up, its reason is the better one.
    if (!(failure instanceof ResticError) || failure.problem !== 'other') throw failure ?? error;
    throw new N3xError(
      'N3X_CORRUPT',
      `backup ${shortId(id)} cannot be read from ${restic.target.name}: ${failure.said}`,
    );
  } finally {
    output.destroy();
    await dumping;
  }
}

/** The VM that the job has created. Throws when a user has deleted it. */
function createdVm({ job: { creates } }: Work, state: ClusterState): Vm {
  const vm = state.vm(creates?.name ?? '');
  if (vm !== undefined && vm.uid === creates?.uid && !vm.deleting) return vm;
  throw new N3xError('N3X_CONFLICT', `VM ${creates?.name} was deleted`);
}

/** Gives the VM of the job its images, and waits until the log knows them. */
async function fillVm(work: Work, read: (sink: Sink) => Promise<void>): Promise<number> {
  const volumes = vmVolumes(createdVm(work, work.state()));
  const begin = (manifest: Manifest): void => {
    const fits = manifest.volumes.every(({ sizeMib }, at) => sizeMib <= (volumes[at]?.sizeMib ?? 0));
    if (fits && manifest.volumes.length === volumes.length) return;
    throw new N3xError('N3X_INVALID', 'the data is of other volumes than the VM has');
  };
  let bytes = 0;
  await work.store.fill(volumes, (paths) =>
    intoImages(paths, (write) =>
      read({
        begin,
        piece: async (position, offset, data) => {
          createdVm(work, work.state());
          bytes += data.length;
          work.count(data.length);
          await write(position, offset, data);
        },
      }),
    ),
  );
  await until(work, 'the host has not reported the new volumes', REPORT_MS, (state) =>
    vmVolumes(createdVm(work, state)).every(({ origin }) => origin === undefined) ? true : undefined,
  );
  return bytes;
}

/** Fills a new VM from a backup. */
export async function runRestore(work: Work): Promise<Done> {
  return { message: `wrote ${sizeText(await fillVm(work, (sink) => readBackup(work, sink)))}` };
}

/** Fills a new VM from the client's file. */
export async function runImport(work: Work): Promise<Done> {
  const client = await work.client();
  return { message: `wrote ${sizeText(await fillVm(work, (sink) => readArchive(client, 'the file', sink)))}` };
}

/** Restores a backup, and waits until its guest is ready. The end of the job deletes the VM. */
export async function runTest(work: Work): Promise<Done> {
  await runRestore(work);
  await work.boot();
  await until(work, 'its guest was not ready', TEST_MS, (state) => {
    const { status, generation } = createdVm(work, state);
    if (status.observedGeneration < generation) return undefined;
    if (!['failed', 'unhealthy', 'stopped'].includes(status.phase)) return status.phase === 'running' || undefined;
    throw new N3xError('N3X_DRIVER', `its guest did not get ready: ${status.message || status.reason || status.phase}`);
  });
  return { message: 'its guest booted without a network, and was ready' };
}

/** Checks the structure of the repository. Then it reads the backup of the job, or all data. */
export async function runVerify(work: Work): Promise<Done> {
  const { backup, target } = work.job;
  const restic = work.restic();
  await restic.open();
  try {
    await restic.run(['check', '--quiet', ...(backup === undefined ? ['--read-data'] : [])]);
  } catch (error) {
    if (!(error instanceof ResticError) || /locked/.test(error.said)) throw error;
    throw new N3xError('N3X_CORRUPT', `the repository of ${target} is damaged: ${error.said}`);
  }
  if (backup === undefined) return { message: 'the repository is sound, and all its data was read' };
  let bytes = 0;
  const piece: Sink['piece'] = (_position, _offset, { length }) => {
    bytes += length;
    work.count(length);
  };
  await readBackup(work, { piece });
  return { message: `the repository is sound, and all ${sizeText(bytes)} of the backup match their checksums` };
}

async function forget(work: Work, ids: readonly string[]): Promise<void> {
  for (let at = 0; at < ids.length; at += FORGET_MAX) {
    const isLast = at + FORGET_MAX >= ids.length;
    await work.restic().run(['forget', '--quiet', ...(isLast ? ['--prune'] : []), ...ids.slice(at, at + FORGET_MAX)]);
  }
}

/** Deletes one backup. */
export async function runDelete(work: Work): Promise<Done> {
  const found = (await listStored(work.restic())).filter(({ id }) => id === work.job.backup);
  await forget(
    work,
    found.map(({ id }) => id),
  );
  return { message: 'deleted' };
}

/** Deletes what no schedule keeps. No backup of this cluster runs on the target meanwhile. */
export async function runPrune(work: Work): Promise<Done> {
  const stored = await listStored(work.restic());
  const state = work.state();
  const old = expired(stored, state, work.cluster, [...state.table('backupschedule').all()], inUse(state));
  await forget(
    work,
    old.map(({ id }) => id),
  );
  return {
    message: `deleted ${old.filter(({ isWhole }) => isWhole).length} of ${stored.filter(({ isWhole }) => isWhole).length} backups`,
  };
}
