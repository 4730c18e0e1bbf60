/**
 * Warnings about follows (deployments from a Git branch) that have failed, are blocked, wait for a person, or are
 * behind. A follow's `change` is the deployment in progress. A "lag" is a host or guest that a commit has left behind.
 */
import { firstFew } from '../../base/first-few.ts';
import { roughDuration } from '../../model/duration.ts';
import { shortCommit } from '../../model/follow/branch.ts';
import { type Follow, isChanging, type Lag, lastFailure, notedCommits } from '../../model/follow/follow.ts';
import { levelOf } from '../../model/note.ts';
import { DAY_MS } from '../../model/user/user.ts';
import type { WarningCode } from '../../model/warning/warning.ts';
import { referenceText } from '../collection/members.ts';
import { lagsOf } from '../follow/behind.ts';
import { outcomeText } from '../follow/endings.ts';
import { keyProblem, nextOf, retriesBuilds } from '../follow/next.ts';
import { outdatedOf, type Unreached } from '../follow/unreached.ts';
import type { ClusterState } from '../state/state.ts';

/** Maximum number of hosts, guests or notes that one warning names. */
const MAX_NAMED = 3;
/** How long a follow with a deployment window may be behind without a warning. A window opens at least once a week. */
const MAX_BEHIND_WITH_WINDOW_MS = 8 * DAY_MS;

/** A problem of a follow. Each commit has its own topic, so that a channel notifies once for each commit. */
export interface FollowProblem {
  readonly topic: string;
  readonly code: WarningCode;
  readonly message: string;
}

/**
 * Returns `FollowFailed` while a failed deployment rolls back, or if the branch's newest commit has failed or was
 * refused.
 */
function failureOf(follow: Follow): FollowProblem | undefined {
  const { name, change } = follow;
  const problem = (commit: string, message: string): FollowProblem => ({
    topic: `failed/${shortCommit(commit)}`,
    code: 'FollowFailed',
    message,
  });
  // A run with `catchesUp` only updates the hosts and guests that an earlier deployment left behind.
  if (change?.failure !== undefined && !change.catchesUp)
    return problem(change.commit, `commit ${shortCommit(change.commit)} has failed, and rolls back: ${change.failure}`);
  const last = lastFailure(follow);
  if (last === undefined) return undefined;
  const isWayOutKnown = last.result === 'unsigned' || last.result === 'rewritten';
  const wayOut = isWayOutKnown ? '' : `. Push a fix, or try again with \`n3xctl follow resume ${name}\``;
  return problem(last.commit, `${outcomeText(last)}${wayOut}`);
}

/**
 * Returns `FollowWaits` if the last deployment ended with a message, or the current one waits for an approval, a
 * planned rollout or builds that are being retried.
 */
function waitProblem(state: ClusterState, follow: Follow): FollowProblem | undefined {
  if (!isChanging(follow)) {
    const last = follow.outcomes.at(-1);
    if (last?.result !== 'deployed' || last.message === '' || last.partial) return undefined;
    return { topic: `left/${shortCommit(last.commit)}`, code: 'FollowWaits', message: outcomeText(last) };
  }
  const next = nextOf(state, follow);
  if (next.type !== 'wait') return undefined;
  // A running rollout ends by itself, and a paused one has its own warning.
  const waitsForPlannedRollout =
    next.on === 'rollout' && [...state.table('rollout').all()].some((one) => one.state === 'planned');
  const waitsForRetriedBuilds = (next.on === 'builds' || next.on === 'hosts') && retriesBuilds(state, follow.change);
  if (next.on !== 'approval' && !waitsForPlannedRollout && !waitsForRetriedBuilds) return undefined;
  return { topic: `waits/${shortCommit(follow.change.commit)}`, code: 'FollowWaits', message: next.message };
}

/** Why a host or guest is behind, and what ends that. */
export function lagText({ name }: Pick<Follow, 'name'>, { cause, message, failure }: Lag): string {
  if (failure !== undefined) return `${failure}; push a fix, or run \`n3xctl follow resume ${name}\``;
  switch (cause) {
    case 'skipped':
      return `${message}; it catches up by itself`;
    case 'missing':
      return `the commit has no configuration for it; add one, or leave it out with \`n3xctl follow set ${name} --select KEY=VALUE\``;
    case 'unwell':
      return 'it was unhealthy or unreachable before its turn; it catches up when it is healthy';
    case 'failed':
      return `this build has failed before, as \`n3xctl vm history\` shows; push a fix, or try again with \`n3xctl follow resume ${name}\``;
    case 'rollback':
      return `a user has rolled it back; push a fix, or run \`n3xctl follow resume ${name}\``;
  }
}

/** Why a follow does not update a VM that is built from its branch, and what changes that. */
export function unreachedText(follow: Follow, { name, isOwnFlake, isDeclared }: Unreached): string {
  if (!isOwnFlake)
    return `it is built from another flake of this branch; run \`n3xctl vm update ${name} --rebuild\` after each commit`;
  if (isDeclared) return 'its declaration names this flake by a URL; write `.` in place of that URL';
  const take = follow.settings.take ? '' : `, and run \`n3xctl follow set ${follow.name} --take\``;
  return `it is built from this branch, but no collection there declares it; push its entry from \`n3xctl export --nix\`${take}`;
}

/** Returns why the whole cluster is behind the branch, once that has lasted too long. */
function standstillText(follow: Follow, wallMs: number): string | undefined {
  const { name, paused, pausedAtMs, behindSinceMs, trouble, settings, outcomes, createdAtMs } = follow;
  // The time since `sinceMs` as text, or undefined while it is below the limit.
  const overdueText = (sinceMs: number | undefined, limitMs = DAY_MS) =>
    sinceMs === undefined || wallMs - sinceMs < limitMs ? undefined : roughDuration(wallMs - sinceMs);
  const pausedFor = paused && overdueText(pausedAtMs ?? outcomes.at(-1)?.atMs ?? createdAtMs);
  if (pausedFor)
    return `it has deployed nothing for ${pausedFor}, because it is paused: run \`n3xctl follow resume ${name}\``;
  const behindFor = overdueText(behindSinceMs, settings.window === undefined ? DAY_MS : MAX_BEHIND_WITH_WINDOW_MS);
  if (behindFor) return `the cluster has been behind the branch for ${behindFor}: see \`n3xctl follow show ${name}\``;
  // `trouble` is set while the follow cannot fetch or evaluate its branch.
  const blockedFor = overdueText(trouble?.sinceMs);
  return blockedFor && `it has been unable to read its branch for ${blockedFor}`;
}

/**
 * Returns one warning for everything that is behind. Its topic names the deployed commit, so it is sent again after
 * each deployment.
 */
function behindProblem(state: ClusterState, follow: Follow, wallMs: number): FollowProblem | undefined {
  const lags = lagsOf(state, follow).map((one) => ({
    ...one,
    // Lags with the same start and cause share one text. A lag with a failure gets its own.
    group: `${one.sinceMs} ${one.cause} ${one.failure && one.name}`,
    why: lagText(follow, one),
  }));
  const running = [...state.vms()].filter(({ power }) => power === 'running');
  const outdated = outdatedOf(state, follow, running).map((one) => {
    const why = unreachedText(follow, one);
    return { ...one, sinceMs: one.behindSinceMs, group: why, why };
  });
  const all = [...lags, ...outdated].sort((a, b) => a.sinceMs - b.sinceMs);
  const texts = [...Map.groupBy(all, ({ group }) => group).values()].flatMap(([first, ...others]) => {
    if (first === undefined) return [];
    const names = [first, ...others].map(({ kind, name }) => `${kind} ${name}`);
    const subject = `${firstFew(names, MAX_NAMED)} ${others.length === 0 ? 'has' : 'have'}`;
    return `${subject} been behind for ${roughDuration(Math.max(0, wallMs - first.sinceMs))} (${first.why})`;
  });
  const parts = [standstillText(follow, wallMs), firstFew(texts, MAX_NAMED)].filter(Boolean);
  if (parts.length === 0) return undefined;
  const topic = `behind/${shortCommit(follow.deployed?.commit ?? '')}`;
  return { topic, code: 'FollowBehind', message: parts.join('. Also, ') };
}

/**
 * Returns one warning for each recent commit that has notes (remarks on its consequences for an object) of level
 * `warning`. It lasts from the commit's plan until a day after its deployment has ended.
 */
function noteProblems(follow: Follow, wallMs: number): FollowProblem[] {
  const { name } = follow;
  const recent = notedCommits(follow).filter(({ atMs = wallMs }) => Math.abs(wallMs - atMs) < DAY_MS);
  return recent.flatMap(({ commit, notes }) => {
    const texts = notes.flatMap((one) =>
      levelOf(one.code) === 'warning' ? `${referenceText(one)}: ${one.message}` : [],
    );
    const more =
      texts.length > MAX_NAMED ? `. \`n3xctl follow show ${name}\` has ${texts.length - MAX_NAMED} more` : '';
    const message = `commit ${shortCommit(commit)}: ${texts.slice(0, MAX_NAMED).join('; ')}${more}`;
    return texts.length === 0 ? [] : { topic: `notes/${shortCommit(commit)}`, code: 'FollowNotes', message };
  });
}

/** The problems of a follow at the wall-clock time `wallMs`, the worst first. */
export function followProblems(state: ClusterState, follow: Follow, wallMs: number): FollowProblem[] {
  const whyBlocked = follow.paused ? undefined : (keyProblem(state, follow, wallMs) ?? follow.trouble?.message);
  const blockedProblem =
    whyBlocked === undefined ? undefined : ({ topic: 'blocked', code: 'FollowBlocked', message: whyBlocked } as const);
  const all = [failureOf(follow), blockedProblem, waitProblem(state, follow), behindProblem(state, follow, wallMs)];
  return [...all.filter((one) => one !== undefined), ...noteProblems(follow, wallMs)];
}
