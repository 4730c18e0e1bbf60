/** Rollouts of the API for tests. */
import {
  type RolloutDetail,
  type RolloutHostView,
  type RolloutView,
  rolloutDetailSchema,
  rolloutHostViewSchema,
  rolloutViewSchema,
} from '@n3x/core/api/rollout-routes';
import { EPOCH_MS } from './objects.ts';

/** The path of a system of a host. */
export function systemPath(host: string, version: string): string {
  return `/nix/store/${version.padEnd(32, 'z')}-nixos-system-${host}-25.11.${version}`;
}

/** A host that has built its new system. */
export function makeRolloutHost(change: Partial<RolloutHostView> & { readonly hostId: number }): RolloutHostView {
  const host = `n${change.hostId}`;
  return rolloutHostViewSchema.parse({
    host,
    step: 'ready',
    sinceMs: EPOCH_MS,
    message: '',
    reachable: true,
    waitsFor: '',
    from: systemPath(host, '1'),
    to: systemPath(host, '2'),
    way: 'live',
    changes: 'nginx 1.0 -> 1.2',
    ...change,
  });
}

/** A running rollout over the given hosts; their steps are counted. */
export function makeRollout(
  hosts: readonly RolloutHostView[],
  change: Partial<Omit<RolloutDetail, 'spec'>> & { readonly spec?: Partial<RolloutView['spec']> } = {},
): RolloutDetail {
  const steps: RolloutView['steps'] = {};
  for (const { step } of hosts) steps[step] = (steps[step] ?? 0) + 1;
  return rolloutDetailSchema.parse({
    kind: 'rollout',
    name: 'r12',
    createdIndex: 12,
    modifiedIndex: 12,
    createdAtMs: EPOCH_MS,
    accepted: [],
    commandFormat: 3,
    state: 'running',
    message: '',
    waitsFor: '',
    total: hosts.length,
    steps,
    hosts,
    ...change,
    spec: {
      flake: 'github:me/infra',
      action: 'switch',
      canary: 1,
      maxUnavailable: 1,
      soakSeconds: 30,
      timeoutSeconds: 600,
      checks: [],
      drainSeconds: 600,
      offline: 'skip',
      ...change.spec,
    },
  });
}

/** The same rollout as it stands in lists. */
export function listedRollout({ hosts: _, ...rollout }: RolloutDetail): RolloutView {
  return rolloutViewSchema.parse(rollout);
}
