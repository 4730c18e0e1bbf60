/**
 * Validates a requested VM or set beyond its schema and the state machine. Those two also judge old log entries, so
 * they cannot become stricter, and new rules go here. A problem that the stored spec already has is tolerated.
 */

import { parseKey } from '@n3x/core/api/key-text';
import { N3xError } from '@n3x/core/base/errors';
import { withoutSecrets } from '@n3x/core/base/url-secrets';
import { findImpossible } from '@n3x/core/guest/hypervisor-limits';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { volumeSpecs } from '@n3x/core/machine/volume/volumes';
import { newUses, specImages } from '@n3x/core/model/image/image-uses';
import type { Issue } from '@n3x/core/model/issues';
import type { Note } from '@n3x/core/model/note';
import { damagedKeys } from '@n3x/core/model/user/damaged-keys';
import { flakeRefs } from '@n3x/core/model/vm/flake-refs';
import { bootOf, type Power, type VmSpec } from '@n3x/core/model/vm/vm';
import { replicaObstacle } from '@n3x/core/notes/max-loss';
import { volatilePoolProblem } from '@n3x/core/notes/spec';
import { takenVolumeNotes } from '@n3x/core/notes/taken-volume';
import { specOf } from '@n3x/core/notes/vm-change';
import type { Call } from '../calls/call.ts';
import { checkCatalogue } from '../calls/catalogue.ts';
import { invalid } from '../calls/problems.ts';
import { DeviceCheck } from './device-check.ts';

/** A VM or a set as a request wants it. */
interface VmRequest {
  readonly kind: 'vm' | 'vmset';
  readonly name: string;
  readonly spec: VmSpec;
  readonly power?: Power | undefined;
}

/**
 * Rejects with `N3X_INVALID` for a spec that can never work, or with `N3X_REFUSED`. Resolves with notes on what is
 * allowed but doubtful.
 */
export async function checkVmRequest(
  call: Pick<Call, 'backend' | 'request' | 'timeoutMs' | 'stateNow' | 'signal'>,
  { kind, name, spec, power }: VmRequest,
  devices = new DeviceCheck(call),
): Promise<Note[]> {
  const stored = call.backend.state()?.table(kind).get(name);
  const before = stored && specOf(stored);
  checkSpec(spec, before);
  const damaged = damagedKeys(spec, before);
  if (damaged.length > 0) throw invalid(damaged);
  for (const { ref } of newUses(before ? specImages(before) : [], specImages(spec))) checkCatalogue(ref);
  const text = bootOf(spec.source)?.userData;
  const isNewText = text !== undefined && text !== (before && bootOf(before.source)?.userData);
  const notes = isNewText ? await (await import('../user-data/check.ts')).USER_DATA.check(text, call.signal) : [];
  // A stopped VM may wait for a better host.
  if (kind === 'vm' && before === undefined && power !== 'stopped') checkMaxLoss(call.stateNow(), name, spec);
  const volatile = before === undefined ? volatilePoolProblem(call.stateNow(), spec) : undefined;
  if (volatile !== undefined) throw new N3xError('N3X_REFUSED', `${name} cannot be created: ${volatile}`);
  await devices.require(name, spec, before);
  // The existing volumes that a new VM takes over.
  const reusedVolumes = before === undefined ? volumeSpecs(spec).flatMap(({ from }) => from ?? []) : [];
  return [...notes, ...reusedVolumes.flatMap((uid) => takenVolumeNotes(call.stateNow(), name, spec, uid))];
}

/** Throws `N3X_INVALID` for a spec that no host can run, unless the spec `before` it has the same problem. */
export function checkSpec(spec: VmSpec, before: VmSpec | undefined): void {
  const known = new Set(before && issuesOf(before).map(({ message }) => message));
  const issues = [...issuesOf(spec).filter(({ message }) => !known.has(message)), ...keysInModules(spec)];
  if (issues.length > 0) throw invalid(issues);
}

function issuesOf(spec: VmSpec): Issue[] {
  const issues: Issue[] = findImpossible(spec).map((message) => ({ path: '', steps: [], message }));
  for (const [path, ref] of flakeRefs(spec)) {
    const wrong = flakeRefProblem(ref);
    if (wrong !== null) issues.push({ path, steps: [path], message: wrong });
  }
  if (spec.readiness.type === 'console') {
    const wrong = patternProblem(spec.readiness.pattern);
    const path = 'spec.readiness.pattern';
    if (wrong !== null) issues.push({ path, steps: [path], message: wrong });
  }
  return issues;
}

/** Throws `N3X_REFUSED` if the spec's `--max-loss` needs replicas, and no host could make them. */
function checkMaxLoss(state: ClusterState, name: string, spec: VmSpec): void {
  const obstacle = replicaObstacle(state, spec);
  if (obstacle?.everywhere !== true) return;
  const wayOut = 'use a pool on XFS, btrfs, ZFS or LVM thin, or leave out --max-loss';
  throw new N3xError('N3X_REFUSED', `--max-loss of VM ${name} needs replicas, but ${obstacle.text}: ${wayOut}`);
}

/** Returns an issue for each inline module that contains an n3x API key. Only keys with a valid checksum count. */
function keysInModules({ source }: VmSpec): Issue[] {
  if (source.kind !== 'inline') return [];
  return source.modules.flatMap((module) => {
    if (module.kind !== 'text' || module.text.match(/n3xk_\w+/g)?.some((one) => parseKey(one) !== undefined) !== true)
      return [];
    const message = `module ${module.name} contains a key of n3x, which would be public in the Nix store: pass it with --secret`;
    return { path: '', steps: [], message };
  });
}

/**
 * Why a cluster cannot use a flake reference, or null. A relative path would mean a different place on each host, and
 * never the one that the user meant.
 */
function flakeRefProblem(ref: string): string | null {
  const path = /^(?:path:|git\+file:|file:)?(.*)$/.exec(ref)?.[1] ?? ref;
  const hasScheme = path !== ref;
  if (hasScheme && /%(?![0-9a-f]{2})/i.test(path)) return `write %25 for the % in ${withoutSecrets(ref)}`;
  const relative = /^\.{1,2}(?:$|[/?])/.test(path) || path.startsWith('~') || (hasScheme && !path.startsWith('/'));
  if (!relative) return null;
  return `the relative path ${ref} is useless on other hosts: use an absolute path that exists on every host, or a URL like github:owner/repo`;
}

function patternProblem(pattern: string): string | null {
  try {
    new RegExp(pattern, 'u');
    return null;
  } catch (error) {
    return error instanceof SyntaxError ? error.message : String(error);
  }
}
