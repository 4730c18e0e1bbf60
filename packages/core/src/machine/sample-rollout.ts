/** Example rollouts, for tests. */
import type { RolloutSpec } from '../model/rollout/rollout.ts';

/** A spec that updates one host after the other. */
export function sampleRolloutSpec(changes: Partial<RolloutSpec> = {}): RolloutSpec {
  return {
    flake: 'path:/etc/nixos',
    action: 'switch',
    canary: 0,
    maxUnavailable: 1,
    soakSeconds: 0,
    timeoutSeconds: 600,
    checks: [],
    drainSeconds: 0,
    offline: 'skip',
    ...changes,
  };
}

/** Store path of a system with this label. */
export function sampleSystem(label: string): string {
  return `/nix/store/${'0'.repeat(32)}-nixos-system-${label}`;
}
