/**
 * Short descriptions of a follow (which keeps hosts and collections at a Git branch), for the output of other commands
 * such as `cluster status`. This file loads no schemas.
 */
import type { FollowView } from '@n3x/core/api/follow-routes';
import type { NamedCommit } from '@n3x/core/model/follow/follow';
import { type Followed, shortCommit } from '../sdk/texts/follow-changes.ts';
import { printable } from '../sdk/texts/printable.ts';
import type { Paint, Tone } from '../terminal/terminal.ts';

/** How each state is painted. */
export const STATE_TONES: Readonly<Record<FollowView['state'], Tone>> = {
  fetching: 'busy',
  current: 'good',
  waiting: 'busy',
  deploying: 'busy',
  returning: 'bad',
  failed: 'bad',
  blocked: 'bad',
  paused: 'busy',
};

/** A commit as Git lists it: `3fa9c1e "db: more memory"`. */
export function commitText({ commit, subject }: NamedCommit): string {
  return `${shortCommit(commit)}${subject && ` "${printable(subject)}"`}`;
}

/** Summarises a follow for `cluster status`. Its problems are left out, because the warnings there show them. */
export function followSummary({ name, state, deployed, change }: FollowView, paint: Paint): string {
  const commits = [deployed && `at ${commitText(deployed)}`, change && `${shortCommit(change.commit)} is pending`];
  return [`${name}: ${paint(STATE_TONES[state], state)}`, ...commits].filter(Boolean).join(', ');
}

/** Describes the commit that a followed host or object is at, for the details of that host or object. */
export function followedText({ name, commit, pending, drift }: Followed, paint: Paint): string {
  const remarks = [pending && `pending: ${printable(pending)}`, drift && paint('busy', `drift: ${printable(drift)}`)];
  return [`${name}, ${commit === null ? 'no commit yet' : `at commit ${shortCommit(commit)}`}`, ...remarks]
    .filter(Boolean)
    .join('; ');
}
