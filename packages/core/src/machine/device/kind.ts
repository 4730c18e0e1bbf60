/**
 * Applies the commands about devices. A mapping says which hardware or folder a device stands for on one host. A grant
 * lets a project use the device. A former claim reserves it for a process that may still hold it.
 */
import { ERROR_CODES } from '../../base/errors.ts';
import { DEVICE_HOSTS_MAX, DEVICES_MAX, type Device } from '../../model/device/device.ts';
import { deviceType, mappingOn, mappingText, overlap, usedDevices } from '../../model/device/device-uses.ts';
import { DEFAULT_PROJECT, projectOf } from '../../model/vm/vm-name.ts';
import { kind } from '../kind.ts';
import { Owners } from '../owners.ts';
import { findProject } from '../project/find.ts';
import { same } from '../state/difference.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, limitReached, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import { notStoppedRefusal } from '../volume/quiet.ts';
import { DEVICE_COMMANDS, type DeviceCommand } from './commands.ts';
import { deviceSets, deviceUsers } from './uses.ts';

/** The new settings of a device. An empty list of mappings deletes the device. */
type Settings = Pick<Device, 'name' | 'mappings' | 'projects'>;

/** Why the VMs and sets that use a device prevent these new settings, or undefined if they do not. */
function whyInUse(state: ClusterState, before: Device, next: Settings): string | undefined {
  const sets = deviceSets(state, before.name).map((usedBy) => ({ usedBy, host: null, state: 'waits' }));
  // A user whose state is `leaves` has only a former claim.
  for (const { usedBy, host, state: use } of [...deviceUsers(state, before), ...sets]) {
    const inUse = `device ${before.name} is in use by ${usedBy}${host === null ? '' : ` on ${host}`}`;
    const [old, wanted] = [before, next].map((one) => mappingOn(one, host ?? ''));
    const staysGranted = next.mappings.length > 0 && next.projects.includes(projectOf(usedBy));
    if (same(old, wanted) && (staysGranted || use === 'leaves')) continue;
    if (use === 'leaves') return `${inUse}: wait until that host has released it`;
    const flag = deviceType(before) === 'folder' ? '--remove-share' : '--remove-device';
    if (!staysGranted || wanted === undefined)
      return `${inUse}: first remove it from the VM with \`n3xctl vm update ${usedBy} ${flag} ${before.name}\``;
    const vm = state.vm(usedBy);
    if (vm !== undefined && notStoppedRefusal(state, vm, '') !== undefined)
      return `${inUse}: first run \`n3xctl vm stop ${usedBy} --wait\``;
  }
  return undefined;
}

/** Why the mappings conflict: they name a host twice, or overlap a mapping of another device. */
function whyMappingsConflict(state: ClusterState, { name, mappings }: Settings): string | undefined {
  const wanted = new Map(mappings.map((one) => [one.host, one]));
  if (wanted.size < mappings.length) return `device ${name} names a host twice: give the second mapping another device`;
  for (const other of state.table('device').all()) {
    for (const theirs of other.name === name ? [] : other.mappings) {
      const mine = wanted.get(theirs.host);
      if (mine === undefined || !overlap(mine, theirs)) continue;
      const how = same(mine, theirs) ? ' already' : `, which overlaps ${mappingText(mine)}`;
      return `on ${mine.host}, device ${other.name} maps ${mappingText(theirs)}${how}: use that device, or delete it first`;
    }
  }
  return undefined;
}

function refusalOf(state: ClusterState, next: Settings): Verdict | undefined {
  const { name, mappings, projects } = next;
  const before = state.table('device').get(name);
  const refuse = (message?: string) => (message === undefined ? undefined : no(ERROR_CODES.refused, message, { name }));
  const unknown = projects.find((one) => findProject(state, one) === undefined);
  if (unknown !== undefined) return notFound('project', unknown);
  if (before === undefined && state.table('device').size >= DEVICES_MAX)
    return limitReached('the cluster', DEVICES_MAX, 'devices', { name });
  if (Math.max(mappings.length, projects.length) > DEVICE_HOSTS_MAX)
    return refuse(`a device has at most ${DEVICE_HOSTS_MAX} hosts, and as many projects`);
  const type = deviceType(before ?? next);
  if (mappings.some((one) => one.type !== type))
    return refuse(`device ${name} has the type ${type} on all its hosts: choose another name`);
  return refuse(whyMappingsConflict(state, next) ?? (before && whyInUse(state, before, next)));
}

/** The settings in the order in which they are stored. */
function sorted({ name, mappings, projects }: Settings): Settings {
  return {
    name,
    mappings: mappings.toSorted((a, b) => (a.host < b.host ? -1 : 1)),
    projects: [...new Set(projects)].sort(),
  };
}

/** Returns the verdict for new settings without storing them. */
function checkSettings(state: ClusterState, next: Settings): Verdict {
  const before = state.table('device').get(next.name);
  return before !== undefined && same(sorted(before), next) ? unchanged() : (refusalOf(state, next) ?? done());
}

/** Checks and stores the settings of a device. Without mappings, deletes it. */
function store(tx: Transaction, settings: Settings): Verdict {
  const next = sorted(settings);
  const verdict = checkSettings(tx.state, next);
  if (!verdict.ok || !verdict.changed) return verdict;
  const about = { kind: 'device', name: next.name } as const;
  const before = tx.state.table('device').get(next.name);
  if (before !== undefined && next.mappings.length === 0) {
    tx.delete(before);
    tx.event(about, 'Deleted', 'deleted');
    return verdict;
  }
  tx.put<Device>({ ...about, formerClaims: [], createdAtMs: tx.atMs, modifiedIndex: tx.index, ...before, ...next });
  const hosts = next.mappings.map(({ host }) => host).join(', ');
  tx.event(
    about,
    before === undefined ? 'Created' : 'Changed',
    `mapped on ${hosts}, granted to ${next.projects.join(', ') || 'no project'}`,
  );
  return verdict;
}

/** Returns the settings of a device with one mapping added or replaced, or a refusal. */
function withMapping(
  state: ClusterState,
  { name, mapping, projects, replace }: DeviceCommand<'deviceMap'>,
): Settings | Verdict {
  const before = state.table('device').get(name);
  if (before === undefined) return { name, mappings: [mapping], projects: projects ?? [DEFAULT_PROJECT] };
  const old = mappingOn(before, mapping.host);
  if (old?.type === mapping.type && !replace && !same(old, mapping)) {
    return no(
      ERROR_CODES.conflict,
      `device ${name} is ${mappingText(old)} on ${old.host}: choose another name, or add --replace`,
      { name },
    );
  }
  // A mapping of another type is refused later.
  return {
    name,
    mappings: [...before.mappings.filter((one) => one !== old), mapping],
    projects: [...before.projects, ...(projects ?? [])],
  };
}

function applyMap(tx: Transaction, command: DeviceCommand<'deviceMap'>): Verdict {
  const next = withMapping(tx.state, command);
  return 'ok' in next ? next : store(tx, next);
}

function applyGrant(tx: Transaction, { name, add, remove }: DeviceCommand<'deviceGrant'>): Verdict {
  const device = tx.state.table('device').get(name);
  if (device === undefined) return notFound('device', name);
  const unknown = remove.find((one) => findProject(tx.state, one) === undefined);
  if (unknown !== undefined) return notFound('project', unknown);
  return store(tx, { ...device, projects: [...device.projects, ...add].filter((one) => !remove.includes(one)) });
}

function applyDelete(tx: Transaction, { name, host }: DeviceCommand<'deviceDelete'>): Verdict {
  const device = tx.state.table('device').get(name);
  if (device === undefined) return notFound('device', name);
  if (host !== undefined && mappingOn(device, host) === undefined) {
    return no(
      ERROR_CODES.notFound,
      `device ${name} is not mapped on ${host}: \`n3xctl device show ${name}\` names its hosts`,
    );
  }
  // Without `host`, all mappings are removed.
  return store(tx, { ...device, mappings: device.mappings.filter((one) => one.host !== (host ?? one.host)) });
}

function applyRelease(tx: Transaction, { name, hostId, index }: DeviceCommand<'deviceRelease'>): Verdict {
  const device = tx.state.table('device').get(name);
  const claim = device?.formerClaims.find((one) => one.hostId === hostId && one.index === index);
  if (device === undefined || claim === undefined) return unchanged();
  tx.put({ ...device, formerClaims: device.formerClaims.filter((one) => one !== claim) });
  return done();
}

/**
 * Checks the invariants: a device is used only where it is mapped and granted, and hardware has one user on each host.
 */
function checkDevices(state: ClusterState, found: string[]): void {
  const owners = new Owners('device', found);
  for (const device of state.table('device').all()) {
    for (const { usedBy, host, state: use } of deviceUsers(state, device)) {
      if (host === null) continue;
      if (mappingOn(device, host) === undefined)
        found.push(`${usedBy} has device ${device.name} on ${host}, which lacks it`);
      if (use !== 'leaves' && deviceType(device) !== 'folder') owners.claim(`${device.name} on ${host}`, usedBy);
    }
  }
  for (const { name, spec } of state.vms()) {
    for (const one of usedDevices(spec)) {
      if (!state.table('device').get(one)?.projects.includes(projectOf(name)))
        found.push(`${name} has no grant for device ${one}`);
    }
  }
}

/** Devices and shared folders. */
export const DEVICE = kind({
  commands: DEVICE_COMMANDS,
  rules: {
    devicePut: { needs: 'govern', apply: store },
    deviceMap: { needs: 'govern', apply: applyMap },
    deviceGrant: { needs: 'govern', apply: applyGrant },
    deviceDelete: { needs: 'govern', apply: applyDelete },
    deviceRelease: { needs: 'host', apply: applyRelease },
  },
  invariants: { all: checkDevices },
});
