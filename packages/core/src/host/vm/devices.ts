/**
 * Gives a VM its devices at its start, and tells the cluster when a former holder has released one. A "former claim"
 * reserves a device that was taken from a VM whose process may still use it.
 */
import type { DeviceCommand } from '../../machine/device/commands.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { FormerClaim } from '../../model/device/device.ts';
import { claimedDevices, DEVICE_MISSING, mappingOn, usedDevices } from '../../model/device/device-uses.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { DriverAction, ObservedVm } from '../../ports/driver.ts';
import type { StartBlocker } from '../volumes/start-blocker.ts';
import type { BackoffView } from './backoff.ts';
import type { Step } from './step.ts';

interface Turn {
  readonly state: ClusterState;
  readonly hostId: number;
  readonly observed: readonly ObservedVm[];
  readonly inFlight: ReadonlyMap<string, DriverAction>;
  readonly backoff: Pick<BackoffView, 'stale'>;
}

/**
 * Blocks the start while a former holder still uses one of the VM's devices. A single `n3xctl apply` can take a device
 * from a VM and give it to another.
 */
export function deviceBlocker(state: ClusterState, vm: Vm, hostId: number): StartBlocker | undefined {
  for (const name of claimedDevices(vm.spec)) {
    const former = state
      .table('device')
      .get(name)
      ?.formerClaims.find((one) => one.hostId === hostId);
    if (former !== undefined)
      return { phase: 'building', reason: 'WaitsForDevice', message: `device ${name} is still in use by ${former.vm}` };
  }
  return undefined;
}

/** Adds this host's device mappings to a start action. */
export function withDevices({ state, hostId }: Turn, action: DriverAction): DriverAction {
  if (action.type !== 'start') return action;
  const devices = usedDevices(action.vm.spec).flatMap((name) => {
    const mapping = mappingOn(state.table('device').get(name), state.host(hostId)?.name ?? '');
    return mapping === undefined ? [] : { ...mapping, name };
  });
  return devices.length === 0 ? action : { ...action, devices };
}

/**
 * Adds a device that a running VM has lost to its status. The VM stays healthy, because it may still serve, and no
 * restart brings back an unplugged device.
 */
export function withMissingDevice(found: ObservedVm | undefined, step: Step): Step {
  if (found?.lacks === undefined || step.seen.phase !== 'running' || step.seen.reason !== '') return step;
  return { ...step, seen: { phase: 'running', reason: DEVICE_MISSING, message: found.lacks } };
}

/** Whether a process may have been started with the device of a former claim. */
function mayHold({ process, managed, bootedRunner, currentRunner }: ObservedVm, { generation }: FormerClaim): boolean {
  if (process === undefined || (managed?.startedGeneration ?? 0) > generation) return false;
  // A runner names its devices. So a guest that still boots the same one after an update was undone has never had it.
  const runsLaterBuild = (managed?.builtGeneration ?? 0) > generation && bootedRunner === currentRunner;
  return bootedRunner === undefined || !runsLaterBuild;
}

/** Whether the former holder no longer uses the device, and no rollback will need it. */
function hasLetGo({ state, hostId, observed, inFlight, backoff }: Turn, name: string, claim: FormerClaim): boolean {
  if (inFlight.has(claim.vm) || backoff.stale(claim.vm)) return false;
  const found = observed.find(({ managed }) => managed?.uid === claim.uid);
  if (found !== undefined && mayHold(found, claim)) return false;
  // A failed update rolls back to the build with the device. So wait for the update's verdict, unless a VM already has
  // the device again.
  const vm = state.vm(claim.vm);
  const mayRollBack = vm?.assignment?.hostId === hostId && vm.power === 'running' && vm.revision?.state === 'pending';
  return !mayRollBack || state.load(hostId).deviceUser(name) !== undefined;
}

/** Returns the commands that release this host's former claims, once no process needs them. */
export function deviceReleases(turn: Turn): DeviceCommand<'deviceRelease'>[] {
  const { state, hostId } = turn;
  const releases: DeviceCommand<'deviceRelease'>[] = [];
  for (const { name, formerClaims } of state.table('device').all()) {
    const claim = formerClaims.find((one) => one.hostId === hostId);
    if (claim !== undefined && hasLetGo(turn, name, claim))
      releases.push({ type: 'deviceRelease', name, hostId, index: claim.index });
  }
  return releases;
}
