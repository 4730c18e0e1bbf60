/** `--wait` for a set: polls it until all of its VMs are as asked, or its update has failed. */

import type { SetView } from '@n3x/core/api/set-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../invocation/context.ts';
import { CommandFailure } from '../output/error-report.ts';
import type { Deadline } from '../sdk/client/deadline.ts';
import { printable } from '../sdk/texts/printable.ts';
import { reportKills } from './kills.ts';
import { pollWithProgress } from './poll.ts';

const LINEARIZABLE = { consistency: 'linearizable' } as const;

function membersOf({ members }: SetView): Set<string> {
  return new Set(members.map(({ name }) => name));
}

/** Names a member whose guest has ignored its stop, and says why. A member that is still to be changed does not count. */
export function ignoredStopText({ members, current }: SetView): string | undefined {
  const member = members.find(({ ignoredStop, revision }) => ignoredStop !== undefined && revision === current);
  return member && printable(`vm ${member.name} has not stopped: ${member.ignoredStop}`);
}

/** Returns why the set can no longer reach the wanted state, or undefined while it still can. */
function failureOf(wanted: SetView, set: SetView): string | undefined {
  if (set.uid !== wanted.uid || set.deleting) return 'someone else deleted it';
  if (set.generation !== wanted.generation) return 'someone else changed it';
  const revision = set.revisions.find(({ number }) => number === wanted.current);
  if (revision?.outcome !== 'failed') return undefined;
  const back = set.revisions.find(({ number }) => number === set.current)?.restores ?? set.current;
  const rollbackNote = set.current === wanted.current ? '' : `; all VMs roll back to revision ${back}`;
  return `revision ${wanted.current} failed: ${revision.message ?? 'a VM did not get ready'}${rollbackNote}`;
}

/**
 * Waits until the set has reached the wanted state. Rejects with `CommandFailure` on a timeout, a failed update, or a
 * later change by someone else.
 */
export async function waitForSet(context: Context, wanted: SetView, deadline: Deadline): Promise<SetView> {
  const { name } = wanted;
  let last = wanted;
  const check = async (): Promise<SetView | undefined> => {
    last = await context.call('getSet', {
      deadline,
      signal: context.terminal.interrupted,
      params: { name },
      query: LINEARIZABLE,
    });
    const failure = failureOf(wanted, last);
    if (failure !== undefined) {
      throw new CommandFailure(ERROR_CODES.driver, `set ${name}: ${failure}`, { hint: `n3xctl vm history ${name}` });
    }
    const ignored = ignoredStopText(last);
    if (ignored !== undefined) throw new CommandFailure(ERROR_CODES.driver, `set ${name}: ${ignored}`);
    return last.state === 'settled' || last.state === 'stopped' ? last : undefined;
  };
  const waitStatus = () => ({ what: `set ${name} (${last.waitsFor})`, show: `n3xctl vm show ${name}` });
  const line = () => `${name}: ${last.ready} of ${last.replicas} ready, ${last.updated} updated: ${last.waitsFor}`;
  const set = await pollWithProgress(context, deadline, waitStatus, check, { label: name, line });
  await reportKills(context, membersOf(wanted), wanted.modifiedIndex);
  return set;
}

/** Waits until the set is gone. `index` is that of the request to delete it. Rejects with `CommandFailure` when time is up. */
export async function waitForSetGone(context: Context, set: SetView, index: number, deadline: Deadline): Promise<void> {
  const { name } = set;
  let last = set;
  const check = async (): Promise<true | undefined> => {
    try {
      last = await context.call('getSet', {
        deadline,
        signal: context.terminal.interrupted,
        params: { name },
        query: LINEARIZABLE,
      });
      return undefined;
    } catch (error) {
      if (error instanceof N3xError && error.code === ERROR_CODES.notFound) return true;
      throw error;
    }
  };
  const waitStatus = () => ({ what: `set ${name} to be gone`, show: `n3xctl vm show ${name}` });
  const line = () => `${name}: ${last.members.length} VMs left`;
  await pollWithProgress(context, deadline, waitStatus, check, { label: name, line });
  await reportKills(context, membersOf(set), index);
}
