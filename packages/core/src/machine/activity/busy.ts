/** Looks a request up in the table of activities, and words its refusal. */
import { ERROR_CODES } from '../../base/errors.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { inForce } from '../in-force.ts';
import type { ClusterState } from '../state/state.ts';
import { no, type Verdict } from '../verdict.ts';
import { type Activity, firstActivity } from './activities.ts';
import { ACTIVITY_KINDS, type Cell, type Request, TABLE } from './table.ts';

/** Whether a cell of the table refuses its request in the command format that is in force. */
export function refuses(state: ClusterState, cell: Cell | undefined): boolean {
  return cell === 'refused' || (cell === 'refusedSince9' && inForce(state, 9));
}

/** The first activity of a VM that keeps a request from going on. */
export function blockerOf(state: ClusterState, vm: Vm, request: Request): Activity | undefined {
  const row = TABLE[request];
  const forbidding = ACTIVITY_KINDS.filter((_kind, position) => refuses(state, row[position]));
  return firstActivity(state, vm, forbidding);
}

/** Whether an activity of a VM keeps a request from going on. */
export function isBusy(state: ClusterState, vm: Vm, request: Request): boolean {
  return blockerOf(state, vm, request) !== undefined;
}

function problemText(subject: string, { message, wayOut }: Activity): string {
  return `${subject} ${message}: ${wayOut}`;
}

/** Names the activity that keeps a request from going on, and the way out. `subject` stands for the VM. */
export function busyProblem(state: ClusterState, vm: Vm, request: Request, subject = 'it'): string | undefined {
  const blocker = blockerOf(state, vm, request);
  return blocker && problemText(subject, blocker);
}

/** Refuses a request if an activity keeps it from going on. */
export function busyRefusal(state: ClusterState, vm: Vm, request: Request): Verdict | undefined {
  const { name } = vm;
  const blocker = blockerOf(state, vm, request);
  if (blocker === undefined) return undefined;
  const message = problemText(`VM ${name}`, blocker);
  return blocker.kind === 'deletion' || blocker.kind === 'release'
    ? no(ERROR_CODES.conflict, message, { name, deleting: true })
    : no(ERROR_CODES.refused, message, { name });
}
