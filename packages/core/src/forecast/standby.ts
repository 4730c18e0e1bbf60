/** Describes the standby hosts of a VM, and whether the VM could start on another host without a build. */

import type { StandbyView } from '../api/standby-view.ts';
import { isReadyOn, needsStandby, readyHosts } from '../machine/standby/readiness.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { isConfined } from '../machine/user/guarded.ts';
import { isVouched } from '../machine/vm/vouching.ts';
import type { Host } from '../model/host/host.ts';
import { lacksOn } from '../model/needs/needs.ts';
import { lacksText, waysOutText } from '../model/needs/setup-text.ts';
import { problemWith, STANDBY_MAX } from '../model/standby/standby.ts';
import type { Vm } from '../model/vm/vm.ts';
import { wantedBuild } from '../model/vm/wanted-build.ts';

/** Whether a host may copy the VM's runner, instead of building it itself. */
function mayCopy(state: ClusterState, vm: Vm, { id }: Host): boolean {
  return isVouched(state, id, wantedBuild(vm) ?? {});
}

function whyNoneReady(vm: Vm, others: StandbyView['others']): string {
  if (wantedBuild(vm) === undefined) {
    const isAdopted = vm.adoptedAt === vm.assignment?.epoch && vm.revision === undefined;
    return isAdopted ? `n3x has never built it: run \`n3xctl vm update ${vm.name} --rebuild\`` : 'it is not built yet';
  }
  if (others.length === 0) return `no other host is chosen: \`n3xctl vm explain ${vm.name}\` shows which could run it`;
  return others.map(({ host, message }) => `${host} ${message}`).join('; ');
}

/** The standby hosts of a VM. Undefined when it has no host, cannot fail over, or the cluster has only one host. */
export function standbyView(state: ClusterState, vm: Vm): StandbyView | undefined {
  if (vm.assignment === null || state.hostCount < 2 || !needsStandby(vm)) return undefined;
  const runner = wantedBuild(vm)?.runner;
  const lacking = [...state.hosts()].filter((host) => host.id !== vm.assignment?.hostId && lacksOn(host, vm));
  const ready = readyHosts(state, vm).filter((host) => !lacking.includes(host));
  const others: StandbyView['others'] = lacking.slice(0, STANDBY_MAX).map((host) => {
    const lacks = lacksOn(host, vm) ?? [];
    return { host: host.name, state: 'failed', message: `${lacksText(lacks)}: ${waysOutText(lacks, host.name)}` };
  });
  for (const entry of runner === undefined ? [] : (vm.standbyHosts ?? [])) {
    const host = state.host(entry.hostId);
    if (host === undefined || host.id === vm.assignment.hostId || ready.includes(host) || lacking.includes(host))
      continue;
    const problem = problemWith(entry, runner);
    if (!host.reachable) others.push({ host: host.name, state: 'unreachable', message: 'is unreachable' });
    else if (problem !== undefined) others.push({ host: host.name, state: 'failed', message: problem.message });
    else
      others.push({
        host: host.name,
        state: 'copying',
        message: `is ${mayCopy(state, vm, host) ? 'copying' : 'building'} the runner`,
      });
  }
  return {
    ready: ready.map(({ name }) => name),
    others,
    warning: ready.length > 0 ? null : whyNoneReady(vm, others),
  };
}

/** Where `host` gets the runner of a VM whose own host is lost: it has it, copies it from a ready host, or builds it. */
export function runnerAfterLoss(state: ClusterState, vm: Vm, host: Host): 'ready' | 'copies' | 'builds' {
  if (isReadyOn(vm, host.id)) return 'ready';
  const hasSource = readyHosts(state, vm).some(({ id }) => !isConfined(state, id));
  return hasSource && mayCopy(state, vm, host) ? 'copies' : 'builds';
}
