/**
 * Plans the commands that bring one object in line with its declaration, or delete it. A function that returns a string
 * gives the reason for a refusal.
 */

import type { Declaration } from '../api/collection-routes.ts';
import type { Step } from '../machine/collection/commands.ts';
import { type Declarable, declarationOf } from '../machine/collection/members.ts';
import { sourceWords } from '../machine/image/uses.ts';
import { inForce } from '../machine/in-force.ts';
import { approvedOf } from '../machine/project/approved.ts';
import { findProject } from '../machine/project/find.ts';
import { membersOf } from '../machine/set/set.ts';
import { same } from '../machine/state/difference.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { volumeSpecs } from '../machine/volume/volumes.ts';
import { shownSource } from '../model/image/image.ts';
import { FAMILIES } from '../model/network/ip.ts';
import {
  mtuOf,
  type NetworkChanges,
  type NetworkLink,
  type NetworkSpec,
  vxlanOf,
  withNetworkDefaults,
} from '../model/network/network.ts';
import { VXLAN_MAX } from '../model/network/network-limits.ts';
import { wantedAddresses } from '../model/network/vm-address.ts';
import { type Approved, QUOTA_RESOURCES } from '../model/project/project.ts';
import { templateRevision } from '../model/set/vm-set.ts';
import { unknownVolumeText } from '../model/vm/spec-rules.ts';
import { declaredVolumes, leavesDataBehind, needsNoHostData } from '../model/volume/vm-data.ts';
import { specToStore } from './described.ts';
import { specSteps } from './spec-steps.ts';

type Declared<Kind> = Extract<Declaration, { kind: Kind }>;

/**
 * Resolves `vxlan: auto` to the highest unused id. Normally `auto` derives the id from the index of the log entry, but
 * all networks of a plan share that index.
 */
function withVxlan(state: ClusterState, spec: NetworkSpec): NetworkSpec {
  if (spec.link?.vxlan !== 'auto') return spec;
  const used = new Set([...state.table('network').all()].map(vxlanOf));
  let vxlan = VXLAN_MAX;
  while (used.has(vxlan)) vxlan -= 1;
  return { ...spec, link: { ...spec.link, vxlan } };
}

/**
 * The parts of a network that never change, for comparison. The second parameter is the VXLAN id that `vxlan: auto`
 * means for this network.
 */
function fixedParts(spec: NetworkSpec, autoVxlanId: number | undefined): unknown {
  const { ipv4, ipv6, link } = spec;
  if (link?.bridge !== undefined) return [link.bridge, link.trunk === undefined];
  return [
    ipv4?.subnet,
    ipv6?.subnet,
    { ...link, mtu: undefined, vxlan: link?.vxlan === 'auto' ? autoVxlanId : link?.vxlan },
  ];
}

/**
 * The parts of a network that can change, normalised for comparison. An empty list of addresses equals an absent one,
 * but an empty list of rules does not.
 */
function changeableParts(spec: NetworkSpec): unknown {
  const { ipv4, ipv6, dns = [], link, ...rest } = spec;
  return [rest, dns, mtuOf(spec), link?.bridge && link, [ipv4, ipv6].map((subnet) => ({ exclude: [], ...subnet }))];
}

function vlanChanges({ vlan, trunk, untagged }: NetworkLink): NetworkChanges {
  return { vlan: vlan ?? null, ...(trunk && { trunk, untagged: untagged === true }) };
}

function networkSteps(state: ClusterState, { name, spec: given }: Declared<'network'>): Step[] | string {
  const network = state.table('network').get(name);
  if (network === undefined) return [{ type: 'networkCreate', name, spec: withVxlan(state, given) }];
  const spec = withNetworkDefaults(given);
  const presentVxlanId = vxlanOf(network);
  if (!same(fixedParts(network.spec, presentVxlanId), fixedParts(spec, presentVxlanId))) {
    return 'the subnets and the link of a network cannot change: declare a network with another name, and put its VMs on that one, which keeps their disks';
  }
  if (same(changeableParts(network.spec), changeableParts(spec))) return [];
  const changes: NetworkChanges = {
    gateways: FAMILIES.flatMap((family) => spec[family]?.gateway ?? []),
    exclude: FAMILIES.flatMap((family) => spec[family]?.exclude ?? []),
    dns: spec.dns ?? [],
    holdSeconds: spec.holdSeconds,
    rules: spec.rules ?? null,
    shape: spec.shape ?? null,
    ...(spec.link?.bridge === undefined || same(spec.link, network.spec.link) ? {} : vlanChanges(spec.link)),
    ...(mtuOf(spec) !== mtuOf(network.spec) && { mtu: spec.link?.mtu ?? null }),
    // Accept rules that match no VM yet, because their VMs may come later in the plan.
    force: true,
    ...(spec.open === true ? { default: 'open' } : {}),
  };
  // A single gateway cannot be removed. So first remove both with null, and then set the remaining one again.
  const losesGateway = FAMILIES.some((one) => network.spec[one]?.gateway !== undefined && !spec[one]?.gateway);
  return [...(losesGateway ? [{ gateways: null }] : []), changes].map((one) => ({
    type: 'networkSet',
    name,
    changes: one,
  }));
}

/** Returns the approvals that are in the first argument but not in the second; undefined when there are none. */
function subtractApprovals(these: Approved | undefined, those: Approved | undefined): Approved | undefined {
  return approvedOf((list) => (these?.[list] ?? []).filter((one) => those?.[list]?.includes(one) !== true));
}

function projectSteps(state: ClusterState, { name, quotas, strategy, approved }: Declared<'project'>): Step[] {
  const project = findProject(state, name);
  const approve = subtractApprovals(approved, project?.approved);
  const withdraw = subtractApprovals(project?.approved, approved);
  // Null resets the limits that the file omits.
  const everyQuota = QUOTA_RESOURCES.map((one) => [one, { guaranteed: null, maximum: null, ...quotas[one] }]);
  const set: Step = {
    type: 'projectSet',
    name,
    quotas: Object.fromEntries(everyQuota),
    strategy: strategy ?? null,
    ...(approve && { approve }),
    ...(withdraw && { withdraw }),
  };
  if (project !== undefined) return [set];
  return [{ type: 'projectCreate', name, quotas, ...(strategy && { strategy }) }, ...(approve ? [set] : [])];
}

function vmSteps(state: ClusterState, declared: Declared<'vm'>, uid: () => string): Step[] | string {
  const { name, power, volumes = {} } = declared;
  const vm = state.vm(name);
  const spec = vm === undefined ? declared.spec : specToStore(state, vm, declared.spec);
  const known = [...volumeSpecs(spec), ...declaredVolumes(vm ?? {})];
  const unknown = Object.keys(volumes).find((one) => !known.some((volume) => volume.name === one));
  if (unknown !== undefined) return unknownVolumeText(spec, unknown);
  const protect: Step[] = declared.protected && !vm?.protected ? [{ type: 'vmProtect', name, isOn: true }] : [];
  if (vm === undefined) return [{ type: 'vmCreate', name, uid: uid(), spec, power: power ?? 'running' }, ...protect];
  if (vm.memberOf !== undefined) return `it belongs to the set ${vm.memberOf.set}: declare the set instead`;
  const steps = specSteps(state, vm, spec, declared.atNextStart === true);
  if (typeof steps === 'string') return steps;
  if (power !== undefined && power !== vm.power) steps.push({ type: 'vmSetPower', name, power });
  return [...steps, ...protect];
}

function setSteps(state: ClusterState, declared: Declared<'vmset'>, uid: () => string): Step[] | string {
  const { name, template, replicas, maxUnavailable, onFailure, power } = declared;
  const settings = { name, template, maxUnavailable, onFailure };
  const set = state.table('vmset').get(name);
  if (set === undefined) {
    return [{ type: 'vmSetCreate', ...settings, uid: uid(), replicas, ...(power === 'stopped' && { power }) }];
  }
  // Refuse to scale down if a removed member has data that would be deleted or left behind.
  const leaving = membersOf(state, set).filter(({ memberOf }) => (memberOf?.ordinal ?? 0) >= replicas);
  const withData = leaving.find(
    (vm) => leavesDataBehind(vm) || (!needsNoHostData(vm) && vm.volumes?.some(({ keep }) => !keep)),
  );
  if (replicas < set.replicas && withData !== undefined) {
    return `fewer VMs would delete the data of ${withData.name}: if you want that, run \`n3xctl vm scale ${name} --count ${replicas}\` first`;
  }
  const steps: Step[] = [];
  const presentSettings = [templateRevision(set, set.current)?.template, set.maxUnavailable, set.onFailure];
  if (!same(presentSettings, [template, maxUnavailable, onFailure]))
    steps.push({ type: 'vmSetUpdate', ...settings, rebuild: false });
  if (replicas !== set.replicas) steps.push({ type: 'vmSetScale', name, replicas });
  if (power !== undefined && power !== (set.power ?? 'running')) {
    steps.push({ type: 'vmSetRun', name, action: power === 'running' ? 'start' : 'stop' });
  }
  return steps;
}

function scheduleSteps(state: ClusterState, { kind, name, ...declared }: Declared<'backupschedule'>): Step[] {
  const before = state.table(kind).get(name)?.settings;
  const { quiesce, ...others } = declared;
  const { target, ...rest } = others;
  // Before command format 9, `false` is the default, and is not stored.
  const defaultQuiesce = inForce(state, 9) ? null : false;
  const settings = quiesce === defaultQuiesce ? others : declared;
  if (before === undefined) return [{ type: 'backupScheduleAdd', name, settings }];
  // Null turns off an option that the schedule has and the file omits.
  const changes = {
    ...rest,
    quiesce: quiesce ?? defaultQuiesce,
    ...(before.target !== target && { target }),
    ...(before.copyTo !== undefined && { copyTo: settings.copyTo ?? null }),
    ...(before.verifyDays !== undefined && { verifyDays: settings.verifyDays ?? null }),
    ...(before.testDays !== undefined && { testDays: settings.testDays ?? null }),
  };
  return same(before, settings) ? [] : [{ type: 'backupScheduleSet', name, changes }];
}

function imageSteps(state: ClusterState, declared: Declared<'image'>): Step[] | string {
  const { kind, name, ...request } = declared;
  const image = state.table(kind).get(name);
  if (image && same(declarationOf(image), { ...declared, source: shownSource(request.source) })) return [];
  const { source } = request;
  if (source.type !== 'upload' && source.type !== 'vm') return [{ type: 'imageCreate', name, request }];
  const limitation = source.type === 'vm' ? 'copies no disk' : 'uploads nothing';
  return `apply ${limitation}: run \`n3xctl image create ${name} ${sourceWords(source)}\`, and leave the image out here`;
}

/** Returns the steps that make an object match its declaration. They may turn out to change nothing. */
export function stepsTowards(state: ClusterState, declared: Declaration, uid: () => string): Step[] | string {
  switch (declared.kind) {
    case 'device':
      return [{ type: 'devicePut', name: declared.name, mappings: declared.mappings, projects: declared.projects }];
    case 'backuptarget': {
      const { kind, name, ...settings } = declared;
      return same(state.table(kind).get(name)?.settings, settings) ? [] : [{ type: 'backupTargetAdd', name, settings }];
    }
    case 'backupschedule':
      return scheduleSteps(state, declared);
    case 'image':
      return imageSteps(state, declared);
    case 'network':
      return networkSteps(state, declared);
    case 'project':
      return projectSteps(state, declared);
    case 'vm':
      return vmSteps(state, declared, uid);
    case 'vmset':
      return setSteps(state, declared, uid);
  }
}

/** Whether the future VMs of a set need the network. The state machine counts only VMs that exist. */
function isUsedBySet(state: ClusterState, network: string): boolean {
  return [...state.table('vmset').all()].some((set) => {
    const template = set.deleting ? undefined : templateRevision(set, set.current)?.template;
    return template !== undefined && wantedAddresses(template).some((one) => one.network === network);
  });
}

/** The steps that delete an object and keep its data. */
export function pruneSteps(state: ClusterState, object: Declarable): Step[] | string {
  const { name } = object;
  if (object.kind === 'network' && isUsedBySet(state, name)) return 'the template of a set still uses it';
  if (object.kind === 'device') return [{ type: 'deviceDelete', name }];
  if (object.kind === 'backuptarget') return [{ type: 'backupTargetRemove', name }];
  if (object.kind === 'backupschedule') return [{ type: 'backupScheduleRemove', name }];
  if (object.kind !== 'vm' && object.kind !== 'vmset') return [{ type: `${object.kind}Delete`, name }];
  if ((object.kind === 'vm' ? [object] : membersOf(state, object)).some(leavesDataBehind)) {
    return `its flake or modules keep data outside of volumes: delete it with \`n3xctl vm delete ${name}\``;
  }
  return [{ type: object.kind === 'vm' ? 'vmDelete' : 'vmSetDelete', name, keepVolumes: true }];
}
