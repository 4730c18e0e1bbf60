/** Describes follows, and what their commits do to hosts and objects, for n3xctl and the web UI. */
import type { FollowDetail } from '@n3x/core/api/follow-routes';
import type { Opening } from '@n3x/core/model/follow/window';
import { formatSpan, formatTime } from './age.ts';

/** A host of a follow. */
export type FollowedHost = FollowDetail['hosts'][number];
/** An object of a follow. */
export type FollowedObject = FollowDetail['objects'][number];

/** The status of one host or object in the follow `name`. */
export interface Followed extends Pick<FollowedHost, 'name' | 'commit' | 'drift'> {
  /** What the commit in progress has yet to do, for people. May be empty. */
  readonly pending: string;
}

/** Abbreviates a commit id. This duplicates the model's function, so that short commands need not load its schemas. */
export function shortCommit(commit: string): string {
  return commit.slice(0, 7);
}

/** Who may sign commits: the first word of each line of an `allowed_signers` file. */
export function signersText({ signers }: FollowDetail['settings']): string {
  if (signers === undefined) return 'none, so commits need no signature';
  return [...new Set(signers.match(/(?<=^[ \t]*)[^\s#]\S*/gm))].join(', ');
}

/** Describes what the follow rolls back after a failure. */
export function rollbackText({ rollback }: FollowDetail['settings']): string {
  return rollback === 'failed' ? 'rolls back only what has failed' : 'rolls back all hosts and guests of the commit';
}

/** What a host has yet to do: `reboot`, or `switching (live)`. Empty if nothing. */
export function hostPendingText({ pending }: FollowedHost): string {
  if (pending === null) return '';
  // `way` is how the host takes its new system: live, or by a reboot.
  const { step, way } = pending;
  if (step === 'ready') return way === 'reboot' ? 'reboot' : 'switch';
  return way === null ? step : `${step} (${way})`;
}

/** What happens to an object: `change spec.memoryMib (restarts or stops it)`. Empty if nothing. */
export function objectPendingText({ pending }: FollowedObject): string {
  if (pending === null) return '';
  const { action, fields, interrupts, deletes, startsEmpty, harms } = pending;
  const effects = [
    interrupts && 'restarts or stops it',
    deletes && action !== 'delete' && 'deletes VMs or data',
    startsEmpty && 'with an empty volume',
    harms && `needs consent to ${harms.join(', ')}`,
  ];
  const remark = effects.filter(Boolean).join(', ');
  return [action, action === 'create' ? '' : fields.join(', '), remark && `(${remark})`].filter(Boolean).join(' ');
}

/** Lists the effects that a user would approve, as lines that follow the name of the commit. */
export function approvalText({ approval, objects, notes = [] }: FollowDetail): string[] {
  if (approval?.reason === 'rewritten')
    return [
      'rewrites the history of the branch, so earlier commits may be undone',
      'needs another approval if it deletes anything',
    ];
  const effects = objects.flatMap(({ kind, name, pending }) => {
    if (!pending?.deletes) {
      if (pending?.startsEmpty) return `gives ${kind} ${name} an empty volume beside a kept one`;
      return pending?.harms ? `needs consent to ${pending.harms.join(', ')} of ${kind} ${name}` : [];
    }
    if (pending.action === 'delete') return `deletes ${kind} ${name}`;
    const fields = pending.fields.length === 0 ? '' : `, by a change of ${pending.fields.join(', ')}`;
    return `deletes ${kind === 'vmset' ? 'VMs or data' : 'data'} of ${kind} ${name}${fields}`;
  });
  const commitNotes = notes.filter(({ commit }) => commit === approval?.commit);
  return [...effects, ...commitNotes.map(({ kind, name, message }) => `${kind} ${name}: ${message}`)];
}

/**
 * Ends a sentence about a follow's window, the time in which it may reboot hosts and restart VMs: `opens in 3d, at
 * 2026-05-03T03:00:00+02:00`.
 */
export function openingText({ fromMs, untilMs }: Opening, nowMs: number): string {
  return fromMs <= nowMs
    ? `is open until ${formatTime(untilMs)}`
    : `opens in ${formatSpan(fromMs - nowMs)}, at ${formatTime(fromMs)}`;
}
