/**
 * Adds devices to a simulated run: an admin maps a few pieces of hardware, and more VMs ask for them than can get one.
 */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Mapping } from '@n3x/core/model/device/device';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import { DeviceChecker } from '../checkers/devices.ts';
import type { Trace } from '../trace/trace.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';
import type { WorkloadFeature } from './parts.ts';

/** Names of the PCI and USB devices. The one other device, `films`, is a folder. */
const HARDWARE = ['gpu', 'card', 'stick'];
const DEVICE_NAMES = [...HARDWARE, 'films'];
const VM_COUNT = 14;
/** The VMs that do not fail over. */
const NO_FAILOVER_NAME = /^user-1\d$/;

type DeviceRequest = Extract<
  Command,
  { type: 'deviceMap' | 'deviceDelete' | 'vmCreate' | 'vmUpdate' | 'vmDelete' | 'vmSetPower' }
>;

/** Draws the mapping of a device on a host. `gpu` and `card` compete for two PCI addresses. */
function mappingOf(name: string, host: string, random: Random): Mapping {
  if (name === 'films') return { type: 'folder', host, path: '/srv/films' };
  if (name === 'stick') return { type: 'usb', host, id: '10c4:ea60', serial: '1' };
  return { type: 'pci', host, functions: [{ address: `0000:0${random.below(2)}:00.0`, id: '10de:2504' }] };
}

/** Draws the next request. It maps any missing device first. Otherwise it changes a mapping or a VM. */
function drawRequest(state: ClusterState, pick: PickRandom, random: Random): DeviceRequest {
  const missing = DEVICE_NAMES.find((name) => state.table('device').get(name) === undefined);
  const roll = random.below(20);
  if (missing !== undefined || roll < 4) {
    const name = missing ?? pick(DEVICE_NAMES) ?? '';
    const host = pick([...state.hosts()].slice(0, 3))?.name ?? '';
    if (missing === undefined && roll === 0) return { type: 'deviceDelete', name, host };
    return { type: 'deviceMap', name, mapping: mappingOf(name, host, random), replace: true };
  }
  // No VM is placed on a lost host. So only a VM that was already there, and does not fail over, can ask for a device
  // that a frozen guest still holds.
  const stranded = [...state.vms()].filter(
    ({ name, assignment }) => NO_FAILOVER_NAME.test(name) && state.host(assignment?.hostId)?.reachable === false,
  );
  const name = (roll >= 12 && pick(stranded)?.name) || `user-${random.below(VM_COUNT)}`;
  const stays = NO_FAILOVER_NAME.test(name);
  // A VM that does not fail over asks for a device only while such a VM is on a lost host. Other VMs ask for one five
  // times in six.
  const devices = (stays ? stranded.length === 0 : random.below(6) === 0) ? {} : { devices: [pick(HARDWARE)] };
  const shares = random.below(6) === 0 ? { shares: [{ name: 'films', mountPoint: '/media' }] } : {};
  const spec = vmSpecSchema.parse({
    source: { kind: 'inline', ...devices, ...shares },
    memoryMib: 64,
    ...(stays && { failover: 'stay' }),
  });
  const vm = state.vm(name);
  if (vm === undefined) return { type: 'vmCreate', name, uid: `d${random.below(2 ** 30)}`, spec, power: 'running' };
  if (roll < 6) return { type: 'vmDelete', name };
  if (roll < 12) return { type: 'vmSetPower', name, power: roll === 6 ? 'stopped' : 'running' };
  return { type: 'vmUpdate', name, spec, rebuild: false };
}

/** What a run needs to exercise and check devices. */
export function deviceFeature(world: () => World, random: Random): WorkloadFeature {
  const checker = new DeviceChecker();
  let users: SimulatedUsers<DeviceRequest> | undefined;
  return {
    checker,
    observer: checker,
    around: (planted: Tampering) => planted,
    whyNotSettled: (state) => checker.whyNotSettled(state),
    start(trace: Trace): void {
      users = new SimulatedUsers(world(), random, trace, {
        name: 'devices',
        pauseMs: 200,
        choose: (state, _through, pick) => [drawRequest(state, pick, random)],
        text: ({ type, name }) => `asks for ${type} of ${name}`,
      });
      users.start();
    },
    finish: () => users?.finish(),
  };
}
