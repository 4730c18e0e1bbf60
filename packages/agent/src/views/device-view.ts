/** Devices as clients see them. */
import type { DeviceView } from '@n3x/core/api/device-routes';
import { deviceUsers } from '@n3x/core/machine/device/uses';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Device } from '@n3x/core/model/device/device';
import { deviceType } from '@n3x/core/model/device/device-uses';

/** A device with its users. */
export function deviceView(state: ClusterState, device: Device): DeviceView {
  const { formerClaims: _, ...shown } = device;
  return { ...shown, type: deviceType(device), users: deviceUsers(state, device) };
}
