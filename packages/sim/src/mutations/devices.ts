/** Planted bugs of devices. */
import { bug, type Mutation } from './mutation.ts';

const DEVICES = { workload: 'devices', profile: 'default', budget: 40 } as const;

const SETTLES = "settleDevices(tx, command.type === 'vmRemoved');";

/** The planted bugs of devices. */
export const DEVICE_MUTATIONS: readonly Mutation[] = [
  bug('device-not-claimed', 'placement ignores the holder of a device', DEVICES, {
    find: 'const holder = load.deviceUser(device);',
    replace: 'const holder = undefined;',
  }),
  bug('update-frees-device', 'an update frees a device that the old process has', DEVICES, {
    find: SETTLES,
    replace: "settleDevices(tx, command.type !== 'vmFailover');",
  }),
  bug(
    'failover-frees-device',
    'a failover frees a device that a frozen process has',
    { ...DEVICES, profile: 'leases', hosts: 3, durationMs: 45_000 },
    { find: SETTLES, replace: "settleDevices(tx, command.type === 'vmFailover');" },
  ),
  bug('device-released-early', 'a host releases a device without a look at its processes', DEVICES, {
    find: 'hasLetGo(turn, name, claim))',
    replace: 'true)',
  }),
  bug('device-never-released', 'a host never releases a former claim', DEVICES, {
    find: 'hasLetGo(turn, name, claim))',
    replace: 'false)',
  }),
  bug('hardware-named-twice', 'two devices may map the same hardware', DEVICES, {
    find: '!overlap(mine, theirs)',
    replace: 'true',
  }),
];
