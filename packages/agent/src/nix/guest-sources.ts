/**
 * Turns the flake references of an inline VM, one whose flake n3x writes, into exact ones: `path:` references to the
 * Nix store, with their hash. Nix needs no network for those, and the flake that n3x writes needs no lock file.
 *
 * A pin records the exact version of one source. A need names a source: by its reference, or by its role (`nixpkgs` or
 * `microvm`). A rooted path is safe from garbage collection.
 */

import type { Pin, SourceRole } from '@n3x/core/model/vm/built';
import { type Need, pinFor } from '@n3x/core/model/vm/vm-pins';
import type { DriverVm } from '@n3x/core/ports/driver';
import { DriverFailure } from '../base/failure.ts';
import { exists } from '../base/files.ts';
import { narHashOf, storedSource } from './flake-lock.ts';
import type { Nix } from './nix-build.ts';
import { needsRefresh, waitingIfFirst } from './refreshes.ts';
import type { SourceStore } from './source-store.ts';

/** Everything that finding sources needs. */
export interface SourcesContext {
  readonly layout: { directory(name: string): string };
  readonly nix: Pick<Nix, 'resolve'>;
  readonly sources: SourceStore;
  /** The host's `nix.nixpkgs` and `nix.microvm`. */
  readonly nixpkgs: string;
  readonly microvm: string;
  /** Fetches a store path of a VM from another host. Returns whether one had it. */
  readonly fetchPath: (vm: string, path: string, signal: AbortSignal) => Promise<boolean>;
}

/** The inputs of a flake that n3x writes. The same source has the same URL, on every host and for every VM. */
export interface ExactSources {
  /** The `url` of the input: the VM's own if it names one, otherwise the default. */
  readonly nixpkgs: string;
  readonly microvm: string;
  /** The `url` of each flake module, by its `ref` in the spec. */
  readonly modules: ReadonlyMap<string, string>;
  /** What to report as `built.pins`. */
  readonly pins: Pin[];
}

/**
 * The exact inputs of an inline VM, in this host's store and rooted. Starts no process if the VM has pins for all of
 * them and the store has their sources. The VM's state directory must exist. Rejects with a `DriverFailure`.
 */
export async function exactSources(context: SourcesContext, vm: DriverVm, signal: AbortSignal): Promise<ExactSources> {
  const { source } = vm.spec;
  const pins: Pin[] = [];
  const resolvedByRef = new Map<string, Pin>();
  const obtainPin = async (need: Need, ref: string): Promise<Pin> => {
    const known = pinFor(need, vm.pins ?? []);
    // A pin with `agentId` comes only from an agent host, so this host must confirm it.
    if (known?.agentId !== undefined) return { ...need, ...(await confirmSource(context, vm, ref, known, signal)) };
    if (known !== undefined) return await fetchPinned(context, vm, known, signal);
    const refresh = need.role === undefined ? needsRefresh(vm, ref) : vm.rebuilds > 0;
    const pin = resolvedByRef.get(ref) ?? (await waitingIfFirst(vm, resolveSource(context, vm, ref, refresh, signal)));
    resolvedByRef.set(ref, pin);
    return need.role === undefined ? pin : { ...pin, role: need.role };
  };
  const urlOf = async (need: Need, ref: string): Promise<string> => {
    const pin = pinFor(need, pins) ?? (await obtainPin(need, ref));
    if (!pins.includes(pin)) pins.push(pin);
    return pin.stored ?? pin.locked ?? pin.ref;
  };
  const inline = source.kind === 'inline' ? source : undefined;
  const urlOfRef = (ref: string) => urlOf({ ref }, ref);
  const urlOfRole = (role: SourceRole) => {
    const own = inline?.[role];
    return own === undefined ? urlOf({ role }, context[role]) : urlOfRef(own);
  };
  const nixpkgs = await urlOfRole('nixpkgs');
  const microvm = await urlOfRole('microvm');
  const modules = new Map<string, string>();
  for (const one of inline?.modules ?? []) if (one.kind === 'flake') modules.set(one.ref, await urlOfRef(one.ref));
  return { nixpkgs, microvm, modules, pins };
}

/** Resolves a reference to its current version. Its source is then in the store, and rooted. */
export async function resolveSource(
  { nix, layout, sources }: SourcesContext,
  vm: Pick<DriverVm, 'name'>,
  ref: string,
  refresh: boolean,
  signal: AbortSignal,
): Promise<Pin> {
  const pin = await nix.resolve(ref, layout.directory(vm.name), refresh, signal);
  const path = storedSource(pin);
  if (path !== undefined) await sources.hold(path, () => exists(path));
  return pin;
}

/**
 * Resolves `ref` on this host, and returns the pin if it matches the version that an agent has claimed. Otherwise
 * rejects with a `DriverFailure`.
 */
export async function confirmSource(
  context: SourcesContext,
  vm: DriverVm,
  ref: string,
  claimed: Pin,
  signal: AbortSignal,
): Promise<Pin> {
  let why = 'has another version';
  try {
    for (const refresh of [false, true]) {
      const pin = await resolveSource(context, vm, ref, refresh, signal);
      const ownHash = narHashOf(pin);
      const claimedHash = narHashOf(claimed);
      // Compare the hashes if both pins have one, and otherwise the locked URLs.
      if (
        ownHash !== undefined && claimedHash !== undefined
          ? ownHash === claimedHash
          : pin.locked !== undefined && pin.locked === claimed.locked
      )
        return pin;
    }
  } catch (error) {
    signal.throwIfAborted();
    if (!(error instanceof DriverFailure) || !['FlakeNotFound', 'BuildFailed'].includes(error.reason)) throw error;
    why = 'cannot read it';
  }
  const message = `only an agent host vouches for its version of ${ref}, and this host ${why}: put the same files there, or run \`n3xctl vm update ${vm.name} --rebuild\``;
  throw new DriverFailure('SourceNotVouched', message, true);
}

/** Brings the source of a pin into the store: from another host, or else from its origin. */
async function fetchPinned(context: SourcesContext, vm: DriverVm, pin: Pin, signal: AbortSignal): Promise<Pin> {
  const path = storedSource(pin);
  const origin = pin.locked ?? pin.ref;
  // A pin from an earlier version of n3xd has only the revision, and no store path.
  if (path === undefined) return { ...(await resolveSource(context, vm, origin, false, signal)), ...pin };
  if (await context.sources.hold(path, () => context.fetchPath(vm.name, path, signal))) return pin;
  let why: string;
  try {
    if (storedSource(await resolveSource(context, vm, origin, false, signal)) === path) return pin;
    why = `${origin} has other content now`;
  } catch (error) {
    signal.throwIfAborted();
    if (!(error instanceof DriverFailure) || !['FlakeNotFound', 'BuildFailed'].includes(error.reason)) throw error;
    why = error.message;
  }
  const updateSourcesHint = pin.role === undefined ? '' : '`n3xctl cluster update-sources` and ';
  const advice = `bring back a host that has it, or build from current sources with ${updateSourcesHint}\`n3xctl vm update ${vm.name} --rebuild\``;
  const message = `${vm.name} needs a version of ${pin.ref} that no reachable host has: ${advice} (${why})`;
  throw new DriverFailure('SourceUnreachable', message, true);
}
