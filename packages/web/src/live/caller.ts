/** The user and the user's rights. n3xd decides every request; the page only leaves out what would be refused. */

import type { Whoami } from '@n3x/core/api/user-schemas';
import { same } from '@n3x/core/machine/state/difference';
import { call } from '../api/client.ts';
import { session } from '../api/session.ts';
import { rightsGeneration } from './connection.ts';
import { useWatched, watch } from './reading.ts';

/** The user. Unknown if n3xd could not tell at the start, for example without a quorum. */
export let caller: Whoami | undefined;

/** Asks n3xd who the user is. */
export async function identify(): Promise<void> {
  caller = await call('whoami', { timeoutMs: 2000 }).catch(() => undefined);
}

/** Keeps {@link caller} current. Call it once. Most users see no changes of users, so the clock is a trigger too. */
export function watchCaller(): void {
  if (caller?.principal === 'socket') return;
  watch(
    (signal) => call('whoami', {}, signal),
    ['user', 'clock'],
    ({ data = caller }) => {
      const isChanged = !same(data?.grants, caller?.grants);
      caller = data;
      if (isChanged) rightsGeneration.set(rightsGeneration.value + 1);
    },
  );
}

/** Whether roles limit the user. They do not for the socket, and an unknown user is treated as unlimited. */
function isLimited(): boolean {
  return caller !== undefined && caller.principal !== 'socket';
}

/** Whether the user has a role in the whole cluster, and so sees hosts, networks, locks and rollouts. */
export function seesCluster(): boolean {
  return !isLimited() || caller?.grants.some(({ project }) => project === undefined) === true;
}

/** The projects whose users and audit log the user sees. An empty name stands for the whole cluster. */
export function governedProjects(): string[] {
  if (!isLimited()) return [''];
  return (caller?.grants ?? [])
    .flatMap(({ role, project = '' }) => (role === 'admin' || role === 'owner' ? [project] : []))
    .sort();
}

/** The object of an action. With `anywhere`, any project of the user will do. */
export interface Target {
  readonly project?: string | undefined;
  readonly name?: string;
  readonly anywhere?: true;
}

/** The permission checks in flight. The rows of a table often ask the same question. */
const inFlight = new Map<string, Promise<boolean>>();

/** Whether the user's roles allow an action. */
export async function may(action: string, { project, name, anywhere }: Target): Promise<boolean> {
  if (!isLimited()) return true;
  if (anywhere) return (await Promise.all((caller?.grants ?? []).map((grant) => may(action, grant)))).includes(true);
  const key = [action, project, name].join();
  const answer =
    inFlight.get(key) ??
    call('can', { query: { action, project, name } })
      .then(({ allowed }) => allowed)
      .finally(() => inFlight.delete(key));
  inFlight.set(key, answer);
  return answer;
}

/**
 * Whether the page offers an action, such as `vm.stop`. It does not while the answer is awaited, but does if the check
 * has failed.
 */
export function useMay(action: string, target: Target = {}): boolean {
  const mustAsk = isLimited() && !session.readOnly;
  const key = JSON.stringify([action, target, isLimited()]);
  const { data, problem } = useWatched(key, mustAsk ? () => may(action, target) : null, ['user', 'policy']);
  return mustAsk ? (data ?? problem !== undefined) : !session.readOnly;
}

/** Whether the caller is known to lack a permission. Unlike {@link useMay}, it also suits what a read-only page shows. */
export function useIsBarred(action: string, target: Target): boolean {
  const key = JSON.stringify([action, target, isLimited()]);
  return useWatched(key, isLimited() ? () => may(action, target) : null, ['user', 'policy']).data === false;
}
