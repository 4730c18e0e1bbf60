/** Checks the devices and folders that are mapped on a host. */
import { deviceHostOf } from '../../../drivers/devices/vm-devices.ts';
import { bad, ok } from '../survey/check-result.ts';
import type { Check } from '../survey/survey.ts';

const devices: Check = async ({ subject: { running, config, root, exec } }) => {
  const state = running?.state;
  if (state === undefined || state.table('device').size === 0) return [];
  const { Inventory, mappingsOf } = await import('../../../drivers/devices/inventory.ts');
  const problems = await (await Inventory.read(deviceHostOf(config, root, exec))).problems(
    mappingsOf(state, config.name),
  );
  return [
    ...problems.map(({ device, message }) => bad(`device ${device}: ${message}`)),
    ok('it has all devices that are mapped on it'),
  ];
};

/** The checks by id. */
export const DEVICE_CHECKS = { devices };
