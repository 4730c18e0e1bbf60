/** Simulates a host's NixOS system, on which each action succeeds after a fixed time. */
import { sampleSystem } from '@n3x/core/machine/sample-rollout';
import type { DriverInput } from '@n3x/core/ports/driver-input';
import type { ObservedChange, ObservedSystem, SystemAction, SystemPort } from '@n3x/core/ports/system';

const ACTION_MS = 500;
const WATCH_MS = 60_000;
const OLD_SYSTEM = sampleSystem('old');
const NEW_SYSTEM = sampleSystem('new');
const PASSED = { ok: true, message: '' };

/** Returns the observed system after an action has succeeded. */
function applyAction(system: ObservedSystem, action: SystemAction): ObservedSystem {
  const { change, ...rest } = system;
  const withChange = (part: Partial<ObservedChange>) =>
    change === undefined ? system : { ...system, change: { ...change, ...part } };
  switch (action.type) {
    case 'lock':
      return { ...system, locked: action };
    case 'build':
      return { ...system, built: { createdIndex: action.createdIndex, to: NEW_SYSTEM, way: 'live', message: '' } };
    case 'arm':
      return {
        ...system,
        change: { token: action.change.token, decision: 'open', armed: true, isOver: false, message: '' },
      };
    case 'activate':
      return { ...withChange({ activated: PASSED }), running: NEW_SYSTEM };
    case 'check':
      return withChange({ checked: PASSED });
    case 'keep':
      return withChange({ decision: 'keep' });
    case 'commit':
      return { ...withChange({ isOver: true }), next: NEW_SYSTEM };
    case 'forget':
      return rest;
    case 'watch':
      return system;
    default:
      throw new Error(`this system cannot ${action.type}`);
  }
}

/** Creates the system port. `deliver` must deliver its input to the loop asynchronously. */
export function timedSystem(
  deliver: (input: DriverInput) => void,
  wait: (then: () => void, ms: number) => unknown,
  buildMs = ACTION_MS,
): SystemPort {
  let system: ObservedSystem = { running: OLD_SYSTEM, next: OLD_SYSTEM };
  deliver({ type: 'systemObserved', system });
  const finish = (token: number, action: SystemAction): void => {
    system = applyAction(system, action);
    deliver({ type: 'systemObserved', system });
    deliver({ type: 'systemDone', token, outcome: { ok: true } });
  };
  return {
    perform: (token, action) =>
      void wait(
        () => finish(token, action),
        action.type === 'watch' ? WATCH_MS : action.type === 'build' || action.type === 'lock' ? buildMs : ACTION_MS,
      ),
    cancel: () => undefined,
  };
}
