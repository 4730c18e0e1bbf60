/**
 * Grants and releases claims. A host starts a guest only if its VM holds all claims of that build, and this runs after
 * every command. So no rule can start a guest that collides with another, whatever has made its VM.
 */

import { activeRunner } from '../../model/follow/switching.ts';
import type { Claim } from '../../model/vm/claim.ts';
import { COLLIDES, claimHostId, claimsOf, hasClaim, mayHaveClaims } from '../../model/vm/claims.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { aboutVm } from '../about.ts';
import { inForce } from '../in-force.ts';
import { memberFailed } from '../set/set.ts';
import type { ClusterState } from '../state/state.ts';
import { clip, type Transaction } from '../state/transaction.ts';
import { isOff } from '../vm/cold-build.ts';
import { canRollBack } from '../vm/outgrown.ts';
import { applyTrialResult } from '../vm/update.ts';
import { setPower } from '../vm/vm.ts';
import {
  CLAIMS_SINCE,
  type Collision,
  collisionAdvice,
  collisionsOf,
  collisionText,
  isEvaluationCurrent,
  isPassing,
} from './collisions.ts';

/** Stores the claims of a VM, and whether it waits for more, unless it has just these. */
function putClaims(tx: Transaction, vm: Vm, claims: readonly Claim[], waits: boolean): void {
  const { claims: before = [], awaitsClaims = false, ...rest } = vm;
  const isSame = before.length === claims.length && claims.every((one) => hasClaim(before, one));
  if (isSame && awaitsClaims === waits) return;
  tx.put({ ...rest, ...(claims.length > 0 && { claims: [...claims] }), ...(waits && { awaitsClaims: true as const }) });
}

/**
 * The claims that a VM keeps. It keeps them while it should run, so that no twin takes them during a restart or a
 * failover. It keeps those of its earlier build until the new one has been ready.
 */
function keptClaims(vm: Vm, wanted: readonly Claim[]): Claim[] {
  const isUpdating = (vm.revision?.state ?? 'ready') !== 'ready';
  // `microvm -u` installs another runner while the guest runs on.
  const runsOther = vm.status.pid !== undefined && !runsCurrentRunner(vm);
  const isHere = ({ hostId }: Claim) => hostId === undefined || hostId === claimHostId(vm);
  return (vm.claims ?? []).filter((one) => hasClaim(wanted, one) || ((isUpdating || runsOther) && isHere(one)));
}

function runsCurrentRunner({ status }: Vm): boolean {
  return status.pid !== undefined && activeRunner(status) === status.currentRunner;
}

/** Stops a VM until a user starts it again. A copy must not take over by itself as soon as its original pauses. */
function stopFor(tx: Transaction, name: string, why: string): void {
  const vm = tx.state.vm(name);
  if (vm === undefined || vm.deleting || vm.power === 'stopped') return;
  const message = clip(`n3x has stopped it, because ${why}`, 512);
  setPower(tx, vm, 'stopped');
  tx.put({ ...(tx.state.vm(name) ?? vm), collision: { message } });
  tx.event(aboutVm(name), COLLIDES, message, 'warning');
}

/** Decides between a VM that should run, and the guests that have some of its claims. */
function resolve(tx: Transaction, vm: Vm, collisions: readonly Collision[]): void {
  const lasting = collisions.filter((one) => !isPassing(vm, one));
  if (lasting.length === 0) {
    for (const { claim, vm: copy } of collisions) {
      if (copy === undefined) continue;
      stopFor(tx, copy.name, `its original should run, and ${collisionText(copy.name, [{ claim, vm }])}`);
    }
  } else if (vm.revision !== undefined && canRollBack(vm)) {
    const message = collisionText(vm.name, lasting);
    applyTrialResult(tx, vm, { generation: vm.revision.generation, outcome: 'failed', message });
    memberFailed(tx, vm, message);
  } else if (vm.status.pid === undefined) {
    stopFor(tx, vm.name, collisionAdvice(vm, lasting));
  }
}

/** The claims that a VM gets to hold, and the collisions that deny it the others. It gets all that it lacks, or none. */
function judge(state: ClusterState, vm: Vm): { claims: readonly Claim[]; collisions?: readonly Collision[] } {
  if (vm.power === 'stopped' && isOff(vm)) return { claims: [] };
  const wanted = claimsOf(vm, vm.status.evaluated);
  const kept = keptClaims(vm, wanted);
  const missing = wanted.filter((one) => !hasClaim(kept, one));
  const all = [...kept, ...missing];
  // A guest that runs already has its claims, even if they collide: it was adopted, or is older than this rule.
  if (missing.length === 0 || (runsCurrentRunner(vm) && isEvaluationCurrent(vm))) return { claims: all };
  if (vm.power === 'stopped' || vm.deleting) return { claims: kept };
  const collisions = collisionsOf(state, vm, missing);
  return collisions.length === 0 ? { claims: all } : { claims: kept, collisions };
}

function settle(tx: Transaction, name: string): void {
  const vm = tx.state.vm(name);
  if (vm === undefined || ((vm.claims ?? vm.awaitsClaims) === undefined && !mayHaveClaims(vm))) return;
  const { claims, collisions } = judge(tx.state, vm);
  putClaims(tx, vm, claims, collisions !== undefined);
  if (collisions !== undefined && isEvaluationCurrent(vm)) resolve(tx, tx.state.vm(name) ?? vm, collisions);
}

/** The VMs that the entry has changed. If it has raised the command format: all VMs, and those with a guest first. */
function affectedNames(tx: Transaction): string[] {
  const names: string[] = [];
  for (const { before, object } of tx.changesSoFar()) {
    if (object?.kind === 'vm') names.push(object.name);
    if (object?.kind !== 'cluster' || before?.kind !== 'cluster' || before.commandFormat >= CLAIMS_SINCE) continue;
    const rank = ({ status }: Vm) => Number(status.pid === undefined);
    return [...tx.state.vms()]
      .sort((a, b) => rank(a) - rank(b) || a.allocation.cid - b.allocation.cid)
      .map(({ name }) => name);
  }
  return names;
}

/** Updates the claims after the changes of an entry. */
export function settleClaims(tx: Transaction): void {
  if (!inForce(tx.state, CLAIMS_SINCE)) return;
  for (const name of affectedNames(tx)) settle(tx, name);
  const { waiting } = tx.state.indexes.claims;
  if (waiting.size > 0) for (const name of [...waiting].sort()) settle(tx, name);
}
