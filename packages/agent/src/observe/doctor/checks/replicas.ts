/** Checks the replicas of this host's VMs. */
import { replicasView } from '../../../views/snapshot-view.ts';
import type { Check } from '../survey/survey.ts';
import { ok, warn } from '../survey/verdict.ts';

/** A replica is late after this many intervals, and a minute for its copy. The alert N3xReplicaLate agrees. */
const LATE_INTERVALS = 3;

const replicas: Check = ({ subject: { running } }) => {
  const state = running?.state;
  if (state === undefined) return [];
  return [...state.vmsOnHost(running?.local.hostId ?? 0)].flatMap((vm) => {
    const view = replicasView(state, vm, Date.now());
    if (view === undefined || view.everySeconds === null) return [];
    const { newest, everySeconds } = view;
    const found = (text: string) => [warn(`VM ${vm.name} ${text}`, `n3xctl vm show ${vm.name}`, vm.name)];
    if (view.problem !== null || view.hosts.some(({ problem, reachable }) => problem !== null || !reachable)) {
      return found('has a problem with its replicas');
    }
    if (newest === null) return found('has no replica yet');
    const seconds = Math.floor(newest.lossMs / 1000);
    if (seconds > (vm.spec.maxLossSeconds ?? LATE_INTERVALS * everySeconds + 60)) {
      return found(`has no replica of the last ${seconds} s`);
    }
    return [ok('every replicated VM of this host has a recent replica')];
  });
};

/** The checks by id. */
export const REPLICA_CHECKS = { replicas };
