/**
 * Manages the trial boots of netboot hosts, for which the log acts as the boot loader. In a trial, a new system is sent
 * at most once, and becomes the default only when the host has kept it. So a panic, a power cut or a boot request from
 * a non-member all lead back to the previous system.
 *
 * `netboot.toplevel` is the store path of a host's default system. A `token` identifies a host's turn in a rollout.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import { type Host, hostLabels } from '../../model/host/host.ts';
import { bootImageName, CLASS_LABEL } from '../../model/netboot/boot-image.ts';
import { configurationsOf } from '../../model/netboot/install.ts';
import type { Rollout } from '../../model/rollout/rollout.ts';
import { isTaken, type RolloutHost } from '../../model/rollout/rollout-host.ts';
import { aboutHost } from '../about.ts';
import { holdingUp, hostOf } from '../rollout/guard.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, unchanged, type Verdict } from '../verdict.ts';
import type { NetbootCommand } from './commands.ts';
import { isBootServer, servingOf, wantImage, whyNotServed } from './images.ts';

/** Asks the boot servers for the image of the system `to`, which a netboot host has just built in a rollout. */
export function wantTrialImage(tx: Transaction, { locked, spec }: Rollout, hostId: number, to: string): void {
  const host = tx.state.host(hostId);
  const flake = locked ?? spec.flake;
  if (host?.netboot === undefined || flake === undefined) return;
  wantImage(tx, to, flake, configurationsOf(host.name, hostLabels(host)[CLASS_LABEL]));
}

/** Why a netboot host would not come back from a reboot now; undefined when it would. */
export function whyUnbootable(state: ClusterState, { netboot }: Host): string | undefined {
  if (netboot === undefined) return undefined;
  const holders = servingOf(state, state.table('bootimage').get(bootImageName(netboot.toplevel)));
  return holders.some(({ host }) => host.reachable) ? undefined : whyNotServed(state, netboot.toplevel);
}

/** Why a host must wait for its turn because of netboot, in one line; undefined when it need not. */
export function netbootBlocker(state: ClusterState, rollout: Rollout, host: Host): string | undefined {
  if (host.netboot === undefined && !isBootServer(host)) return undefined;
  const outOfService = holdingUp(state, rollout).flatMap((one) => (isTaken(one) && state.host(one.hostId)) || []);
  // A netboot host and a boot server must not be out of service at the same time.
  const other = outOfService.find((one) =>
    host.netboot === undefined ? one.netboot !== undefined : isBootServer(one),
  );
  if (other !== undefined) return `${other.name} is being updated, and a netboot host needs its boot servers`;
  if (host.netboot === undefined) return undefined;
  const { toplevel } = host.netboot;
  const why = whyUnbootable(state, host);
  if (why !== undefined) return `${host.name} could not roll back: ${why}`;
  const { to = toplevel } = hostOf(state, rollout, host.id) ?? {};
  return to === toplevel ? undefined : whyNotServed(state, to);
}

/** Returns the rollout record of a host that is switching systems under this token. */
function turnOf(state: ClusterState, hostId: number, token: number): RolloutHost | undefined {
  const all = [...state.table('rollout').all()].map((rollout) => hostOf(state, rollout, hostId));
  return all.find((one) => one?.token === token && one.step === 'switching');
}

/**
 * Returns the new system that a host gets for its next boot only, with the token of its turn in the rollout. Undefined
 * if no trial is waiting.
 */
export function dueTrial(state: ClusterState, { id, netboot }: Host): { token: number; to: string } | undefined {
  if (netboot?.trial?.isUsed !== false) return undefined;
  const { token } = netboot.trial;
  const to = turnOf(state, id, token)?.to;
  return to === undefined ? undefined : { token, to };
}

/** Applies `bootTrialAsk`: records that the host gets its new system at its next boot. */
export function applyBootTrialAsk(tx: Transaction, { hostId, token }: NetbootCommand<'bootTrialAsk'>): Verdict {
  const host = tx.state.host(hostId);
  if (host?.netboot === undefined || host.netboot.trial?.token === token || !turnOf(tx.state, hostId, token))
    return unchanged();
  tx.put({ ...host, netboot: { ...host.netboot, trial: { token, isUsed: false } } });
  return done();
}

/** Applies `bootTrialUse`: uses up the trial. Refused if none is waiting. */
export function applyBootTrialUse(tx: Transaction, { hostId, token }: NetbootCommand<'bootTrialUse'>): Verdict {
  const host = tx.state.host(hostId);
  if (host?.netboot === undefined || dueTrial(tx.state, host)?.token !== token)
    return no(ERROR_CODES.refused, 'the trial boot is over');
  tx.put({ ...host, netboot: { ...host.netboot, trial: { token, isUsed: true } } });
  tx.event(aboutHost(host), 'TrialBoot', 'gets its new system for one boot');
  return done();
}

/** Ends a host's trial boot at the end of its turn in a rollout. With `isKept`, the new system becomes its default. */
export function endTrial(tx: Transaction, { hostId, to }: RolloutHost, isKept: boolean): void {
  const host = tx.state.host(hostId);
  if (host?.netboot === undefined || to === undefined) return;
  const { trial: _, ...rest } = host.netboot;
  const isNew = isKept && to !== rest.toplevel;
  tx.put({ ...host, netboot: isNew ? { ...rest, toplevel: to, previous: rest.toplevel } : rest });
}
