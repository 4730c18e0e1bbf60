/**
 * Turns the disk images and shared folders that a guest's own NixOS configuration declares into volumes (adoption), and
 * back (release). Each such image or folder is called a place, and the volumes are called declared volumes.
 */

import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { isBusy } from '@n3x/core/machine/activity/busy';
import { inForce } from '@n3x/core/machine/in-force';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { adoptionRefusalText, placesToAdopt } from '@n3x/core/machine/volume/transfer';
import { noteFields } from '@n3x/core/model/note';
import type { Vm } from '@n3x/core/model/vm/vm';
import { PLACES_MAX } from '@n3x/core/model/volume/data-place';
import { ownPlaces } from '@n3x/core/model/volume/data-place-text';
import { mayBeOfHost } from '@n3x/core/model/volume/place-role';
import { declaredVolumes } from '@n3x/core/model/volume/vm-data';
import { adoptionNotes } from '@n3x/core/notes/data-places';
import { z } from 'zod';
import type { Call } from '../calls/call.ts';
import { changedVm, condition } from '../calls/change.ts';
import { readInput } from '../calls/problems.ts';
import { knownVm } from '../calls/unknown-object.ts';
import { forwardTo, isAgentRefusal } from './on-host.ts';

/** Time in ms between two checks of a transfer. */
const POLL_MS = 100;

const measuredSchema = z.array(z.object({ path: z.string(), mib: z.int() }));

/** Proposes the adoption of `places`, and answers with the changed VM. */
async function proposeAdoption(call: Call<'adoptVolumes'>, places: z.infer<typeof measuredSchema>) {
  const { name } = call.params;
  const { paths: _, ...choices } = call.body;
  const answer = await changedVm(call, name, await call.command({ type: 'vmAdoptVolumes', name, places, ...choices }));
  return { ...answer, ...noteFields(adoptionNotes(knownVm(call.stateNow(), name))) };
}

/**
 * `POST /v1/vms/:name/adopt-volumes`. The VM's host measures the data and proposes the command. A confined agent may
 * not propose it, so it returns the sizes in its refusal, and the host that forwarded the request proposes instead.
 */
export async function adoptVolumes(call: Call<'adoptVolumes'>): Promise<RouteResult<'adoptVolumes'>> {
  const { name } = call.params;
  const state = await call.stateFor('linearizable');
  const vm = knownVm(state, name);
  const host = state.host(vm.assignment?.hostId);
  // There is nothing to measure. Propose without places, so that the state machine gives the answer.
  if (host?.reachable !== true || vm.dataPlaces === undefined || isBusy(state, vm, 'transfer'))
    return await proposeAdoption(call, []);
  const places = placesToAdopt(state, vm, call.body.paths);
  if (typeof places === 'string') throw new N3xError('N3X_REFUSED', adoptionRefusalText(name, places));
  if (host.id !== call.backend.local().hostId) {
    try {
      return (await forwardTo(call, host)) as RouteResult<'adoptVolumes'>;
    } catch (error) {
      if (!isAgentRefusal(error)) throw error;
      return await proposeAdoption(call, readInput(measuredSchema, error.details?.['measured']));
    }
  }
  const { use, paths = [] } = call.body;
  const asked = places.map((place) => ({
    ...place,
    use: use ?? (mayBeOfHost(place) ? ('shared' as const) : undefined),
  }));
  // The use of a folder that is a volume already can change too.
  const changed = declaredVolumes(vm).flatMap(({ declared, fsType }) => {
    const isNamed =
      paths.length === 0
        ? use === 'shared'
        : [declared?.path, declared?.mountPoint].some((one) => paths.includes(one ?? ''));
    const isChanged = fsType === 'folder' && use !== undefined && (use === 'shared') !== (declared?.isShared === true);
    return declared && isNamed && isChanged ? { type: 'share' as const, path: declared.path, use } : [];
  });
  const measured = await call.backend.adoption.measure(name, [...asked, ...changed], call.signal);
  try {
    return await proposeAdoption(call, measured);
  } catch (error) {
    if (!isAgentRefusal(error)) throw error;
    throw new N3xError(error.code, error.message, { details: { ...error.details, measured } });
  }
}

/**
 * Makes volumes of the guest's own images and folders where they lie, for a request that needs them. What the host refuses
 * stays as it is, and that request names it.
 */
export async function adoptOwnData(
  call: Pick<Call, 'backend' | 'options' | 'signal' | 'stateFor' | 'stateAt' | 'stateNow' | 'timeoutMs'>,
  name: string,
): Promise<void> {
  const deadline = performance.now() + call.timeoutMs / 2;
  let state = await call.stateFor('linearizable');
  // Each refusal ends a transfer, and the next one goes without that place.
  for (let round = 0; round <= PLACES_MAX; round++) {
    for (; state.vm(name)?.volumeTransfer?.isInPlace === true; state = call.stateNow()) {
      if (call.signal.aborted || performance.now() > deadline)
        throw new N3xError('N3X_CONFLICT', `the data of VM ${name} is still becoming volumes: try again`, {
          details: { name, isTransferring: true },
        });
      await sleep(POLL_MS / 5);
    }
    const vm = state.vm(name);
    if (vm === undefined || !inForce(state, 9) || ownPlaces(vm).length === 0) return;
    const command = { type: 'vmAdoptVolumes', name, own: round === 0 ? 'all' : 'rest' } as const;
    const { index, values } = await call.backend.command(
      { ...command, places: [] },
      { ...call.options(), requestId: randomUUID() },
    );
    if (values?.['transfer'] === undefined) return;
    state = await call.stateAt(index);
    if (state.vm(name)?.volumeTransfer?.isInPlace !== true && state.vm(name)?.transferFailure === undefined) return;
  }
}

/** Whether the data of a VM is still being transferred, or its guest has yet to start with it. */
function isUnsettled({ volumeTransfer, power, status, generation }: Vm): boolean {
  if (volumeTransfer !== undefined || status.observedGeneration < generation) return true;
  return power === 'running' && status.pid === undefined && ['building', 'starting'].includes(status.phase);
}

/** Whether the host of a VM is about to start its guest. After a release, nothing would. */
function isAboutToStart(state: ClusterState, vm: Vm): boolean {
  // The guest of a VM that is just being adopted runs, but the log lacks its process.
  const isStopped = vm.power === 'running' && vm.status.pid === undefined && vm.status.reason !== 'Adopted';
  const isUp = state.host(vm.assignment?.hostId)?.reachable === true;
  // The release itself refuses a busy VM, and names the activity.
  return isStopped && isUp && isUnsettled(vm) && !isBusy(state, vm, 'release');
}

/** Waits while `isWaiting`, for half of the request's time. The other half is for the release itself. */
async function waitToRelease(call: Call<'releaseVm'>, name: string, what: string, isWaiting: (vm: Vm) => boolean) {
  const deadline = performance.now() + call.timeoutMs / 2;
  while (isWaiting(knownVm(call.stateNow(), name))) {
    if (call.signal.aborted || performance.now() > deadline) {
      const details = { name, isTransferring: true };
      throw new N3xError('N3X_CONFLICT', `${what}: repeat \`n3xctl vm release ${name}\``, { details });
    }
    await sleep(POLL_MS);
  }
}

/**
 * The first half of `vm release`, which ends the cluster's management of a VM: moves the data of its declared volumes
 * back to the VM's directory. Resolves once that is done, and the guest runs again if it should.
 */
export async function giveVolumesBack(call: Call<'releaseVm'>, vm: Vm): Promise<void> {
  const { name } = vm;
  if (vm.deleting) return;
  // This may be the repetition of a request whose transfer has ended meanwhile.
  if (declaredVolumes(vm).length === 0)
    return await waitToRelease(call, name, `VM ${name} is still starting`, (now) =>
      isAboutToStart(call.stateNow(), now),
    );
  const command = { type: 'vmRelease', name, ...condition(call) } as const;
  // Use a new request id, because the caller's id is needed for the release that follows. Repeating this command
  // changes nothing.
  const { index } = await call.backend.command(command, { ...call.options(command), requestId: randomUUID() });
  await call.stateAt(index);
  await waitToRelease(call, name, `the data of VM ${name} is still being moved back to its directory`, isUnsettled);
  const { transferFailure: failure, power, status } = knownVm(call.stateNow(), name);
  if (failure !== undefined) throw new N3xError('N3X_DRIVER', `VM ${name} keeps its volumes: ${failure.message}`);
  // After the release, nothing would start the guest that n3x has stopped.
  if (power === 'running' && vm.status.pid !== undefined && status.pid === undefined) {
    const message = `VM ${name} has its data back, but has not started again: see \`n3xctl vm show ${name}\`, or repeat \`n3xctl vm release ${name}\` to hand it back as it is`;
    throw new N3xError('N3X_DRIVER', message, { details: { name } });
  }
}
