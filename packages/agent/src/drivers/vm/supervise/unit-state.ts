/** Parses the state of a VM's unit from the output of `systemctl show`. */
import { constants } from 'node:os';
import type { Exit } from './run-end.ts';

/** Properties from `systemctl show`. */
export interface UnitState {
  readonly type: string;
  /** Its `ActiveState`, such as `active`, `inactive` or `failed`. */
  readonly active: string;
  /**
   * How its last main process ended, in the codes of waitid(2): 1 exited, 2 killed, 3 dumped; 0 if it has not ended.
   */
  readonly exitCode: number;
  /** Its exit code or the number of the signal. */
  readonly exitStatus: number;
  readonly mainPid: number;
  /** Its `InvocationID`, which is new at each start. */
  readonly invocation: string;
  readonly result: string;
  /** When the unit's conditions were last checked, as a monotonic timestamp. '0' if never. */
  readonly conditionAt: string;
  readonly conditionMet: boolean;
  /** Whether a start or stop is queued or running. */
  readonly hasJob: boolean;
}

/** The properties that describe one unit. */
export const UNIT_PROPERTIES =
  'Type,ActiveState,MainPID,ExecMainCode,ExecMainStatus,InvocationID,Result,ConditionResult,ConditionTimestampMonotonic,Job';

function splitOnce(line: string): [string, string] {
  const at = line.indexOf('=');
  return at < 0 ? [line, ''] : [line.slice(0, at), line.slice(at + 1)];
}

/** Reads the lines of one unit. Missing properties get the values of an inactive one. */
export function parseUnit(text: string): UnitState {
  const values = new Map(text.split('\n').map((line) => splitOnce(line)));
  return {
    type: values.get('Type') ?? '',
    active: values.get('ActiveState') ?? 'inactive',
    exitCode: Number(values.get('ExecMainCode') ?? '0'),
    exitStatus: Number(values.get('ExecMainStatus') ?? '0'),
    mainPid: Number(values.get('MainPID') ?? '0'),
    invocation: values.get('InvocationID') ?? '',
    result: values.get('Result') ?? '',
    conditionAt: values.get('ConditionTimestampMonotonic') ?? '0',
    conditionMet: values.get('ConditionResult') !== 'no',
    hasJob: (values.get('Job') ?? '') !== '',
  };
}

/** Whether the unit has stopped, and has no main process. */
export function hasStopped(state: UnitState): boolean {
  return state.mainPid === 0 && (state.active === 'inactive' || state.active === 'failed');
}

/** How its last main process ended. */
export function exitOf({ exitCode, exitStatus }: UnitState): Exit {
  if (exitCode === 1) return { code: exitStatus, signal: null };
  if (exitCode !== 2 && exitCode !== 3) return { code: null, signal: null };
  const [signal] = Object.entries(constants.signals).find(([, number]) => number === exitStatus) ?? [];
  return { code: null, signal: signal ?? `signal ${exitStatus}` };
}
