/**
 * The reconciler of one host's VMs. It compares what the cluster wants with what the driver finds, and returns the next
 * actions and reports. Pure: it decides from the current situation alone, so it may run at any time and after any
 * interruption.
 *
 * `reconcile(input)` returns at most one action per VM, and none for a VM with an action in progress. The caller
 * performs the actions, and passes each outcome and each observation to its `Backoff`. It proposes `reports` (as
 * `vmReport`, at most 256 in one) and `removed`, unless the same proposal is in progress. It runs the reconciler again
 * when the state, an observation or the time has changed. After an action on a VM has ended, the VM waits for the next
 * observation.
 *
 * The rules for one VM are in `want.ts`, and the memory of attempts is in `backoff.ts`.
 */

import { reportGuestsCompared } from './awaited-hosts.ts';
import { reconcileIncoming } from './incoming.ts';
import { reconcileObserved } from './orphans.ts';
import { beginPass, type ReconcileInput, type Reconciliation } from './pass.ts';
import { RestingVms } from './resting.ts';
import { unwantedBuilds } from './unwanted-builds.ts';

/** Runs one reconciliation for one host. `resting` knows from earlier ones which VMs may be skipped. */
export function reconcile(input: ReconcileInput, resting = new RestingVms()): Reconciliation {
  const { state, hostId, observed, inFlight } = input;
  const pass = beginPass(input);
  resting.reconcile(pass);
  for (const vm of state.vmsMovingTo(hostId)) reconcileIncoming(pass, vm);
  for (const found of observed) reconcileObserved(pass, found);
  // Report the changes that a recovery has lost, once the host is sure of them.
  for (const changes of pass.lost.values()) if (changes !== 'unsure') pass.result.dataFound.push(changes);
  reportGuestsCompared(pass);
  pass.result.unwanted.push(...unwantedBuilds(state, hostId, inFlight));
  return pass.result;
}
