/**
 * Lists and compares the NixOS systems of this host, without changing them. Here, a generation is a numbered system in
 * the host's Nix profile.
 */

import { join } from 'node:path';
import type { GenerationsView } from '@n3x/core/api/host-system-routes';
import { describeError } from '@n3x/core/base/errors';
import { lstat, readdir, readFile, realpath, rm } from '../../base/disk.ts';
import { DriverFailure } from '../../base/failure.ts';
import { exists } from '../../base/files.ts';
import type { NixCallContext } from '../../nix/nix-calls.ts';
import { type ConfigurationOptions, HostConfiguration } from './configuration.ts';
import { type Differences, kernelOf, rebootReasons } from './differences.ts';
import { type SystemPlaces, systemsOf } from './places.ts';
import { SystemBuild } from './system-build.ts';

/** A system in the store, as users know it. */
type System = GenerationsView['running'];

/** What to compare. Without `from`, the running system is compared with `flake`. */
export type Comparison =
  | { readonly flake: string }
  /** Numbers of generations. Without `to`, the running system. */
  | { readonly from: number; readonly to?: number };

/** Two systems and what differs. */
export interface Compared extends Differences {
  readonly from: System;
  readonly to: System;
  /** The flake with its revision. */
  readonly flake?: string;
  /** What only a reboot can replace. */
  readonly reboot: readonly string[];
}

/** The systems of the host, and what its flake says. */
export interface SystemFacts {
  readonly running: string;
  /** The system that the next boot starts. */
  readonly next: string;
  /** The parts of the next boot's system that only a reboot can replace. */
  readonly reboot: readonly string[];
  /** The flake with its revision. Absent when it could not be read, or was not asked for. */
  readonly flake?: string;
  /** The system that the flake describes. */
  readonly wanted?: string;
  /** Why `wanted` is unknown. Empty if nothing failed. */
  readonly problem: string;
}

async function describeSystem(path: string): Promise<System> {
  const version = (await readFile(join(path, 'nixos-version'), 'utf8')).trim();
  return { path, version, kernel: (await kernelOf(path)) ?? null };
}

/**
 * Inspects and compares the systems of this host. All methods reject with a `DriverFailure` when the host cannot
 * answer.
 */
export class SystemInspection {
  readonly #places: SystemPlaces;
  readonly #configuration: HostConfiguration;
  readonly #build: SystemBuild;
  /** The last comparison with a flake. The next one waits for it, so that only one builds at a time. */
  #lastComparison: Promise<unknown> = Promise.resolve();

  constructor(options: ConfigurationOptions) {
    this.#places = options.places;
    this.#configuration = new HostConfiguration(options);
    this.#build = new SystemBuild(options);
  }

  /** The generations, oldest first. */
  async generations(): Promise<Omit<GenerationsView, 'host'>> {
    const { profiles, booted: bootedLink } = this.#places;
    const { running, next } = await systemsOf(this.#places);
    const booted = await realpath(bootedLink);
    const numbers = (await readdir(profiles))
      .flatMap((name) => /^system-(\d+)-link$/.exec(name)?.[1] ?? [])
      .map(Number);
    const items: GenerationsView['items'] = [];
    for (const generation of numbers.sort((a, b) => a - b)) {
      const link = this.#link(generation);
      // Somebody may delete generations meanwhile.
      if (!(await exists(link))) continue;
      const system = await describeSystem(await realpath(link));
      const { path } = system;
      const flags = { running: path === running, booted: path === booted, bootDefault: path === next };
      items.push({ ...system, generation, createdAtMs: Math.round((await lstat(link)).mtimeMs), ...flags });
    }
    return { items, running: await describeSystem(running), booted: await describeSystem(booted) };
  }

  /** What differs between two systems. */
  async compare(what: Comparison, nix: NixCallContext): Promise<Compared> {
    const { running } = await systemsOf(this.#places);
    if ('flake' in what) {
      const comparison = this.#lastComparison.then(() => this.#compareWithFlake(running, what.flake, nix));
      this.#lastComparison = comparison.catch(() => undefined);
      return await comparison;
    }
    const from = await this.#generationPath(what.from);
    const to = what.to === undefined ? running : await this.#generationPath(what.to);
    return await this.#compared(from, to, { booted: from, current: from });
  }

  async #compareWithFlake(running: string, flake: string, nix: NixCallContext): Promise<Compared> {
    nix.signal.throwIfAborted();
    const locked = await this.#configuration.revision(flake, nix);
    const folder = 'comparison';
    try {
      const to = await this.#configuration.build(locked, folder, nix);
      return { ...(await this.#compared(running, to, this.#places)), flake: locked };
    } finally {
      // Let garbage collection remove the system again. A rollout builds it anyway.
      await rm(join(this.#places.directory, folder), { recursive: true, force: true });
    }
  }

  /** Compares two systems. `now` has the booted and the running system by which the need for a reboot is judged. */
  async #compared(from: string, to: string, now: Pick<SystemPlaces, 'booted' | 'current'>): Promise<Compared> {
    const differences = await this.#build.compare(from, to);
    return {
      ...differences,
      from: await describeSystem(from),
      to: await describeSystem(to),
      reboot: await rebootReasons(now, to),
    };
  }

  #link(generation: number): string {
    return join(this.#places.profiles, `system-${generation}-link`);
  }

  async #generationPath(number: number): Promise<string> {
    if (await exists(this.#link(number))) return await realpath(this.#link(number));
    throw new DriverFailure('NotBuilt', `the host has no generation ${number}`, false);
  }

  /** The systems of the host. With `flake`, also the system that the flake describes. Builds nothing. */
  async facts(flake: string | undefined, nix: NixCallContext): Promise<SystemFacts> {
    const { running, next } = await systemsOf(this.#places);
    const reboot = await rebootReasons({ booted: this.#places.booted, current: next }, next);
    const found = { running, next, reboot, problem: '' };
    if (flake === undefined) return found;
    try {
      const locked = await this.#configuration.revision(flake, nix);
      return { ...found, flake: locked, wanted: await this.#configuration.systemPath(locked, nix) };
    } catch (error) {
      nix.signal.throwIfAborted();
      if (!(error instanceof DriverFailure)) throw error;
      return {
        ...found,
        problem: describeError(error)
          .replace(/\s*\n\s*/g, ' | ')
          .slice(0, 1024),
      };
    }
  }
}
