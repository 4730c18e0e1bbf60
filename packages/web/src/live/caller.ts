/** The user and the user's rights. n3xd decides every request; the page only leaves out what would be refused. */
import type { Whoami } from '@n3x/core/api/user-schemas';
import { call } from '../api/client.ts';
import { session } from '../api/session.ts';
import { useRead } from './reading.ts';

/** The user. Unknown if n3xd could not tell at the start, for example without a quorum. */
export let caller: Whoami | undefined;

/** Asks n3xd who the user is. */
export async function identify(): Promise<void> {
  caller = await call('whoami', { timeoutMs: 2000 }).catch(() => undefined);
}

function isLimited(): boolean {
  return caller !== undefined && caller.principal !== 'socket';
}

/** Whether the user has a role in the whole cluster, and so sees hosts, networks, locks and rollouts. */
export function seesCluster(): boolean {
  return !isLimited() || caller?.grants.some(({ project }) => project === undefined) === true;
}

/** The object of an action. */
export interface Target {
  readonly project?: string;
  readonly name?: string;
}

/** Whether the page offers an action, such as `vm.stop`. */
export function useMay(action: string, { project, name }: Target = {}): boolean {
  const asks = isLimited() && !session.readOnly;
  const { data, problem } = useRead('can', asks ? { query: { action, project, name } } : null, ['user', 'policy']);
  return asks ? (data?.allowed ?? problem !== undefined) : !session.readOnly;
}
