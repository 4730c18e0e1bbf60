/**
 * Simulates users who create and update VMs and sets, while an administrator pins the cluster's sources (nixpkgs and
 * microvm.nix) to new versions.
 */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import { type VmSpec, vmSpecSchema } from '@n3x/core/model/vm/vm';
import type { World } from '../world/world.ts';

/** Mean time between two requests, in ms. */
const PAUSE_MS = 700;
/** Time limit for a request, in ms. */
const TIMEOUT_MS = 5_000;
const MODULE = { kind: 'flake', ref: 'github:someone/module', attribute: 'default' } as const;

function specOf(version: number): VmSpec {
  return vmSpecSchema.parse({ source: { kind: 'inline', modules: [MODULE] }, vcpu: 1, memoryMib: 64 + (version % 64) });
}

function drawRequest(random: Random, sequence: number): Command {
  const name = `guest-${random.below(3)}`;
  const spec = specOf(sequence);
  const rebuild = random.below(3) === 0;
  // The first request creates the set.
  const roll = sequence === 1 ? 0 : random.below(12);
  const limits = { replicas: 3, maxUnavailable: 2, onFailure: 'pause' } as const;
  if (roll < 1) return { type: 'vmSetCreate', name: 'green', uid: `green${sequence}`, template: spec, ...limits };
  if (roll < 3) return { type: 'vmSetScale', name: 'green', replicas: 1 + random.below(4) };
  if (roll < 4) return { type: 'vmSetUpdate', name: 'green', template: spec, rebuild };
  if (roll < 7) return { type: 'vmCreate', name, uid: `guest${sequence}`, spec, power: 'running' };
  if (roll < 10) return { type: 'vmUpdate', name, spec, rebuild };
  const pin = { ref: 'github:admin/source', stored: `path:/nix/store/admin-${sequence}` };
  return { type: 'clusterSourcesSet', nixpkgs: pin, ...(roll === 10 ? { microvm: pin } : {}) };
}

/** Sends requests through random hosts for `durationMs`. */
export function startSourceUsers(world: World, random: Random, durationMs: number): void {
  const untilMs = world.timeline.nowMs + durationMs;
  const next = (sequence: number): void => {
    world.timeline.after(random.below(2 * PAUSE_MS), () => {
      if (world.timeline.nowMs >= untilMs) return;
      const up = world.hosts.filter((host) => host.isUp);
      const through = up[random.below(Math.max(1, up.length))];
      through?.command(`sources.${sequence}`, drawRequest(random, sequence), TIMEOUT_MS, () => undefined);
      next(sequence + 1);
    });
  };
  next(1);
}
