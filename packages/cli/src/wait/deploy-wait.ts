/** Waits until n3xd has applied a host's configuration, and until the guests that it has changed have proved themselves. */
import type { VmView } from '@n3x/core/api/schemas';
import type { SetView } from '@n3x/core/api/set-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Deploy } from '@n3x/core/model/deploy/deploy';
import type { Context } from '../invocation/context.ts';
import { CommandFailure } from '../output/error-report.ts';
import type { Deadline } from '../sdk/client/deadline.ts';
import { listGuests, setGoalState, vmGoalState } from './collection-wait.ts';
import { isTransient, pollWithProgress } from './poll.ts';
import { stateText } from './vm-goal.ts';

/** Time in ms in which a host whose n3xd has just started must have found its leader. */
const QUORUM_WAIT_MS = 10_000;
/** Time in ms for which a deploy waits for the deploy of another host that gives up a guest. colmena runs both at once. */
const OTHER_HOST_WAIT_MS = 30_000;
const PAUSE_MS = 100;

/** The record of a deploy once it has sent all its requests. Undefined if the host has no cluster or no quorum. */
export async function waitForDeploy(context: Context, host: string, id: string, deadline: Deadline) {
  let answeredAtMs = performance.now();
  let endedAtMs: number | undefined;
  let hasBegun = false;
  const check = async (): Promise<{ deploy?: Deploy } | undefined> => {
    try {
      const { deploy } = await context.call('getHost', {
        params: { name: host },
        deadline: context.deadline(QUORUM_WAIT_MS),
      });
      answeredAtMs = performance.now();
      if (hasBegun && deploy?.id !== id)
        throw new CommandFailure(ERROR_CODES.conflict, `another deploy of ${host} has begun`);
      hasBegun = deploy?.id === id;
      if (!hasBegun || deploy?.state !== 'done') return undefined;
      endedAtMs ??= answeredAtMs;
      const waits =
        deploy.problems.some(({ awaitsHost }) => awaitsHost) && answeredAtMs - endedAtMs < OTHER_HOST_WAIT_MS;
      return waits ? undefined : { deploy };
    } catch (error) {
      const isOutside = error instanceof N3xError && error.code === ERROR_CODES.notInitialised;
      if (!isOutside && !isTransient(error)) throw error;
      return performance.now() - answeredAtMs >= QUORUM_WAIT_MS ? {} : undefined;
    }
  };
  const status = () => ({ what: `the deploy of ${host}`, show: `n3xctl host show ${host}` });
  return (await pollWithProgress(context, deadline, status, check, { pauseMs: PAUSE_MS })).deploy;
}

/** How a guest has come out of a deploy. */
export interface DeployedGuest {
  readonly name: string;
  readonly failure: boolean;
  readonly text: string;
}

/** Why a VM has failed. After a rollback, only its history knows. */
async function failureText(context: Context, { name, revision }: VmView, index: number, text: string): Promise<string> {
  const hasRolledBack = revision?.restores !== undefined && revision.index > index;
  const { items = [] } = hasRolledBack ? await context.call('getVmHistory', { params: { name } }) : {};
  const [failed] = items.filter(({ outcome }) => outcome === 'failed').sort((a, b) => b.generation - a.generation);
  const why =
    failed === undefined ? text : `it returns to its last build, because the new one has failed: ${failed.message}`;
  return `${why}. See \`n3xctl vm logs ${name}\``;
}

/** Undefined while the guest's change goes on. */
async function outcomeOf(context: Context, guest: VmView | SetView, index: number): Promise<DeployedGuest | undefined> {
  const { name } = guest;
  if (guest.kind === 'vm' && guest.phase === 'lost')
    return { name, failure: false, text: `${guest.hostName} is unreachable; the change follows when it is back` };
  const state = guest.kind === 'vm' ? vmGoalState(guest, index) : setGoalState(guest, true);
  if (state.type === 'waiting') return undefined;
  if (state.type !== 'reached')
    return {
      name,
      failure: true,
      text: guest.kind === 'vm' ? await failureText(context, guest, index, state.text) : state.text,
    };
  if (guest.kind !== 'vm') return { name, failure: false, text: guest.state };
  const waits = guest.pending === undefined ? '' : `; its new build waits for \`n3xctl vm restart ${name}\``;
  return { name, failure: false, text: `${stateText(guest)}${waits}` };
}

/** Waits for all changed guests, also after one has failed. */
export async function waitForDeployedGuests(context: Context, { changed, index }: Deploy, deadline: Deadline) {
  const ended = new Map<string, DeployedGuest | undefined>();
  const open = () => changed.filter((name) => !ended.has(name));
  const check = async (): Promise<true | undefined> => {
    if (open().length === 0) return true;
    const lists = await listGuests(context, deadline).catch((error: unknown) => {
      // The same deploy may have given the host a join token.
      if (!(error instanceof N3xError && error.code === ERROR_CODES.notInitialised)) throw error;
    });
    if (lists === undefined) return undefined;
    const [vms, sets] = lists;
    for (const name of open()) {
      const guest = [...vms.items, ...sets.items].find((one) => one.name === name && !one.deleting);
      const outcome = guest && (await outcomeOf(context, guest, index));
      if (guest === undefined || outcome !== undefined) ended.set(name, outcome);
    }
    return open().length === 0 || undefined;
  };
  await pollWithProgress(context, deadline, () => ({ what: open().join(', '), show: 'n3xctl vm list' }), check);
  return changed.flatMap((name) => ended.get(name) ?? []);
}
