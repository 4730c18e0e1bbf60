/** Turns a request for a run into the options of the simulator. */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { parseTime, type TimedFault } from '../faults/fault.ts';
import { PROFILES, type Profile } from '../profiles/profile.ts';
import { parseProfile } from '../profiles/profile-file.ts';
import type { RunOptions } from '../simulator.ts';
import type { ScriptedOperation } from '../workloads/operation.ts';
import { WORKLOADS } from '../workloads/workloads.ts';
import { readInput } from './input-file.ts';
import { needsThread, plantedBug } from './planted.ts';

/**
 * A profile describes the faults and timings of a world. A run can take these parts from the fault-free profile `calm`
 * instead.
 */
export const CALM_PARTS = ['links', 'disk', 'driver', 'clocks'] as const;

/** One of {@link CALM_PARTS}. */
export type CalmPart = (typeof CALM_PARTS)[number];

/** A request for a run. Plain data, so that it can go to another thread. */
export interface RunRequest {
  readonly seed: number;
  /** Number of initial hosts. `auto` draws 3 or 5 from the seed. */
  readonly hosts: number | 'auto';
  readonly durationMs: number;
  /** A name, a file that ends in `.toml` or `.json`, or `auto`, which alternates by the seed. */
  readonly profile: string;
  readonly workload: string;
  /** Replaces the faults drawn from the profile. */
  readonly faults?: readonly TimedFault[];
  /** Replaces the operations drawn from the workload. */
  readonly operations?: readonly ScriptedOperation[];
  /** Parts to take from the profile `calm`. */
  readonly calm?: readonly CalmPart[];
  /** False disables joins and departures, even if the workload has them. */
  readonly membership?: false;
  /** The name of a bug to plant. */
  readonly planted?: string;
}

/** A request whose `auto` choices are resolved, so that the seed only decides random draws. */
export interface FixedRequest extends RunRequest {
  readonly hosts: number;
}

/** Maximum number of hosts in a world. */
const HOSTS_MAX = 50;

function invalid(message: string): N3xError {
  return new N3xError(ERROR_CODES.invalid, message);
}

/** Maximum number of hosts when the seed chooses it. */
export const HOSTS_AUTO_MAX = 5;

/** Number of hosts chosen by the seed. */
function hostsOf(seed: number): number {
  return seed % 4 === 0 ? 3 : HOSTS_AUTO_MAX;
}

/**
 * Chooses from `from` by name. For `auto`, the index `at` selects one of `autoNames`, wrapping around. Throws
 * `N3X_INVALID` for an unknown name.
 */
function choose<T>(
  kind: string,
  name: string,
  from: Readonly<Record<string, T>>,
  autoNames: readonly string[],
  at: number,
): T {
  const chosen = name === 'auto' ? autoNames[at % autoNames.length] : name;
  const found = chosen === undefined ? undefined : from[chosen];
  if (found === undefined) throw invalid(`unknown ${kind} ${name}: choose auto, ${Object.keys(from).join(', ')}`);
  return found;
}

/** `request` with the seed's choices filled in. Throws `N3X_INVALID` naming the problem. */
export function fixRequest(request: RunRequest): FixedRequest {
  if (request.planted !== undefined) plantedBug(request.planted);
  const { profile, workload, hosts } = resolveChoices(request);
  return { ...request, hosts, profile: profile.name, workload: workload.name };
}

/** The options for `request`. Throws `N3X_INVALID` naming the problem. */
export function resolveRequest(request: RunRequest): RunOptions {
  const { seed, durationMs, faults, operations, calm = [], membership, planted } = request;
  const { profile, workload, hosts } = resolveChoices(request);
  const bug = planted === undefined ? undefined : plantedBug(planted);
  if (bug !== undefined && needsThread(bug)) throw new Error(`${bug.name} is not planted in this thread`);
  const tampering = bug?.make?.();
  return {
    seed,
    hosts,
    durationMs,
    profile: withCalmParts(profile, calm),
    workload: membership === false ? { ...workload, membership } : workload,
    ...(faults === undefined ? {} : { faults }),
    ...(operations === undefined ? {} : { operations }),
    ...(tampering === undefined ? {} : { tampering }),
  };
}

/** Resolves the number of hosts, the profile and the workload of a request. The seed decides each `auto`. */
function resolveChoices({
  seed,
  hosts,
  profile,
  workload,
}: RunRequest): Pick<RunOptions, 'hosts' | 'profile' | 'workload'> {
  const profiles = Object.keys(PROFILES).filter((name) => name !== 'calm');
  const workloads = Object.keys(WORKLOADS).filter((name) => name !== 'idle');
  const chosen = isFile(profile)
    ? parseProfile(readInput(profile), profile)
    : choose('profile', profile, PROFILES, profiles, seed);
  // A profile with one fault at a time (`oneByOne`) runs on two hosts for every fourth seed.
  const usesTwoHosts = chosen.oneByOne === true && seed % 4 === 1;
  return {
    hosts: hosts === 'auto' ? (usesTwoHosts ? 2 : hostsOf(seed)) : hosts,
    profile: chosen,
    workload: choose('workload', workload, WORKLOADS, workloads, Math.floor(seed / profiles.length)),
  };
}

/** Whether the profile is given as the path of a file rather than by name. */
function isFile(profile: string): boolean {
  return /\.(?:toml|json)$/i.test(profile);
}

function withCalmParts(profile: Profile, parts: readonly CalmPart[]): Profile {
  const { calm } = PROFILES;
  if (calm === undefined || parts.length === 0) return profile;
  return {
    ...profile,
    links: parts.includes('links') ? calm.links : profile.links,
    disk: parts.includes('disk') ? calm.disk : profile.disk,
    driver: parts.includes('driver') ? calm.driver : profile.driver,
    driftPpm: parts.includes('clocks') ? calm.driftPpm : profile.driftPpm,
  };
}

/** A seed: a whole number from 0. */
export function parseSeed(text: string): number {
  const seed = Number(text);
  if (!/^\d+$/.test(text) || !Number.isSafeInteger(seed)) throw invalid(`${text} is not a seed: use a whole number`);
  return seed;
}

/** Parses the value of `flag`: a whole number from `min` to `max`. */
export function parseCount(text: string, flag: string, max = Number.MAX_SAFE_INTEGER, min = 1): number {
  const count = Number(text);
  if (!/^\d+$/.test(text) || !(count >= min && count <= max)) {
    const range = max === Number.MAX_SAFE_INTEGER ? `from ${min}` : `from ${min} to ${max}`;
    throw invalid(`${flag} takes a whole number ${range}, not ${text}`);
  }
  return count;
}

/** Maximum number of threads per command. */
export const JOBS_MAX = 256;

/** Parses seeds: one, or `A..B` with both ends included. */
export function parseSeeds(text: string): readonly [first: number, last: number] {
  const [first = '', last = first, ...rest] = text.split('..');
  const range = [parseSeed(first), parseSeed(last)] as const;
  if (rest.length > 0 || range[1] < range[0]) throw invalid(`${text} is not a range of seeds: use A..B`);
  return range;
}

/** A number of hosts, or `auto`. */
export function parseHosts(text: string): number | 'auto' {
  if (text === 'auto') return 'auto';
  const hosts = Number(text);
  if (!Number.isInteger(hosts) || hosts < 1 || hosts > HOSTS_MAX) throw invalid(`--hosts takes 1 to ${HOSTS_MAX}`);
  return hosts;
}

/** A duration such as `60s`. */
export function parseDuration(text: string): number {
  const ms = parseTime(text);
  if (ms === undefined || ms <= 0) throw invalid(`${text} is not a duration: use 500ms, 60s or 10m`);
  return ms;
}
