/**
 * Handlers for devices: PCI hardware, USB devices and shared folders. A mapping says which of these a device's name
 * means on one host.
 */
import { type DeviceView, hostDevicesSchema } from '@n3x/core/api/device-routes';
import type { RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Device, Mapping } from '@n3x/core/model/device/device';
import type { Caller } from '../../access/caller.ts';
import { DriverFailure } from '../../base/failure.ts';
import { deviceView } from '../../views/device-view.ts';
import type { Call } from '../calls/call.ts';
import { unknownObject } from '../calls/unknown-object.ts';
import { problemHere } from './device-check.ts';
import { askNamedHost, forwardTo, remoteHost } from './on-host.ts';

const loadInventory = () => import('../../drivers/devices/inventory.ts');

/**
 * Returns the caller's view of a device; undefined if it is hidden. A role in a project shows only the devices that are
 * granted to that project, and hides their grants to other projects.
 */
function visibleView(caller: Caller, state: ClusterState, device: Device): DeviceView | undefined {
  if (caller.sees('device', device.name)) return deviceView(state, device);
  const projects = device.projects.filter((project) => caller.seesIn('device', project));
  return projects.length === 0 ? undefined : deviceView(state, { ...device, projects, collection: undefined });
}

/** `GET /v1/devices` */
function listDevices(call: Call<'listDevices'>): Promise<RouteResult<'listDevices'>> {
  return call.list(call.query, (state) =>
    [...state.table('device').all()].flatMap((one) => visibleView(call.caller, state, one) ?? []),
  );
}

/** `GET /v1/devices/:name` */
async function getDevice(call: Call<'getDevice'>): Promise<RouteResult<'getDevice'>> {
  const state = await call.stateFor(call.query.consistency);
  const device = state.table('device').get(call.params.name);
  const view = device && visibleView(call.caller, state, device);
  if (view === undefined) throw unknownObject(state, 'device', call.params.name, call.caller);
  return call.query.check === 'true' ? { ...view, problem: await problemHere(call, view.name) } : view;
}

/** `GET /v1/hosts/:name/devices` */
async function listHostDevices(call: Call<'listHostDevices'>): Promise<RouteResult<'listHostDevices'>> {
  const { name } = call.params;
  if (name !== call.backend.local().name) return await askNamedHost(call, name, hostDevicesSchema);
  const { Inventory, mappingsOf } = await loadInventory();
  return await (await Inventory.read(call.backend.deviceHost())).view(mappingsOf(call.stateNow(), name));
}

/**
 * Finds the hardware or folder that a request names on this host, and returns its mapping. Throws `N3X_REFUSED` if it
 * is missing or cannot be used.
 */
async function mappingFor(call: Call<'mapDevice'>): Promise<Mapping> {
  const { name, host } = call.params;
  const { Inventory, mappingsOf } = await loadInventory();
  try {
    const inventory = await Inventory.read(call.backend.deviceHost());
    const mapping = await inventory.resolve(call.body);
    const others = mappingsOf(call.stateNow(), host).filter((one) => one.name !== name);
    await inventory.check({ ...mapping, name }, others);
    return mapping;
  } catch (cause) {
    throw cause instanceof DriverFailure ? new N3xError('N3X_REFUSED', cause.message, { cause }) : cause;
  }
}

/** `PUT /v1/devices/:name/hosts/:host` */
async function mapDevice(call: Call<'mapDevice'>): Promise<RouteResult<'mapDevice'>> {
  const { name, host } = call.params;
  const { projects, replace } = call.body;
  const other = await remoteHost(call, host);
  if (other !== undefined) return (await forwardTo(call, other)) as RouteResult<'mapDevice'>;
  const mapping = await mappingFor(call);
  const command = {
    type: 'deviceMap',
    name,
    mapping,
    ...(projects && { projects }),
    ...(replace && { replace }),
  } as const;
  const { changed, index } = await call.command(command);
  return { changed, index, mapping };
}

/** `POST /v1/devices/:name/grants` */
function setDevice(call: Call<'setDevice'>): Promise<RouteResult<'setDevice'>> {
  return call.change({
    type: 'deviceGrant',
    ...call.params,
    add: call.body.grant,
    remove: call.body.revoke,
  });
}

/** `DELETE /v1/devices/:name` */
function deleteDevice(call: Call<'deleteDevice'>): Promise<RouteResult<'deleteDevice'>> {
  return call.change({ type: 'deviceDelete', ...call.params, ...call.query });
}

/** Handlers for devices, by operation id. */
export const DEVICE_HANDLERS = { listDevices, getDevice, listHostDevices, mapDevice, setDevice, deleteDevice };
