/**
 * Applies the commands by which users create, change, delete, pause, resume and approve follows. A follow's `head` is
 * the last commit of the branch that it has dealt with. Clearing it makes the leader plan that commit again. Its
 * `change` is the deployment in progress.
 */
import { ERROR_CODES } from '../../base/errors.ts';
import { shortCommit } from '../../model/follow/branch.ts';
import {
  FOLLOWS_MAX,
  type Follow,
  type FollowChanges,
  type FollowSettings,
  hasBegun,
  isChanging,
  lastFailure,
  needsApproval,
} from '../../model/follow/follow.ts';
import { DAY_MS, keyIdOf } from '../../model/user/user.ts';
import { same } from '../state/difference.ts';
import { inOrder } from '../state/in-order.ts';
import type { Transaction } from '../state/transaction.ts';
import { escalationRefusal } from '../user/grants.ts';
import { applyKeyCreate, machineKey, revokeKey } from '../user/key.ts';
import { done, limitReached, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import { changed } from './change.ts';
import type { FollowCommand } from './commands.ts';
import { abortRollout, aboutFollow, endReplaced } from './endings.ts';

/**
 * The lifetime of a key made for a follow. Nobody has its secret, so an expiry would add no safety and only stop the
 * updates.
 */
const OWN_KEY_SECONDS = (100 * 365 * DAY_MS) / 1000;

/** Wraps `rule` so that it gets the follow that the command names. An unknown name is refused. */
export function onFollow<Command extends { readonly name: string }>(
  rule: (tx: Transaction, follow: Follow, command: Command) => Verdict,
): (tx: Transaction, command: Command) => Verdict {
  return (tx, command) => {
    const follow = tx.state.table('follow').get(command.name);
    return follow ? rule(tx, follow, command) : notFound('follow', command.name);
  };
}

/**
 * Looks up the machine key that a user has named for a follow. Refuses if it is invalid, or has more rights than that
 * user.
 */
function existingKey(tx: Transaction, reference: string): Follow['key'] | Verdict {
  const key = tx.state.table('key').get(reference) ?? machineKey(tx.state, reference);
  if (key?.grant === undefined || key.expiresAtMs <= tx.atMs)
    return no(ERROR_CODES.refused, `there is no valid machine key ${reference}: create one with \`n3xctl key create\``);
  return escalationRefusal(tx, [key.grant]) ?? { id: key.id, isOwn: false };
}

/** Creates an admin key for the follow. */
function createOwnKey(
  tx: Transaction,
  { name, draft: { secretHash } }: FollowCommand<'followCreate'>,
): Follow['key'] | Verdict {
  const keyName = `follow-${name}`.slice(0, 63).replace(/-+$/, '');
  const request = { name: keyName, grant: { role: 'admin' }, secretHash, ttlSeconds: OWN_KEY_SECONDS } as const;
  const verdict = applyKeyCreate(tx, { type: 'keyCreate', ...request });
  if (verdict.ok) return { id: keyIdOf(secretHash), isOwn: true };
  return no(
    verdict.error.code,
    `follow ${name} cannot get a key of its own, so name one with --key. ${verdict.error.message}`,
  );
}

function dropOwnKey(tx: Transaction, { name, key }: Follow): void {
  const own = key.isOwn ? tx.state.table('key').get(key.id) : undefined;
  if (own !== undefined) revokeKey(tx, own, `follow ${name} no longer uses it`);
}

function lockRefusal({ rollout }: FollowSettings): Verdict | undefined {
  if (rollout.lock !== undefined || rollout.lockSlots === undefined) return undefined;
  return no(ERROR_CODES.invalid, 'a number of slots needs a lock: name the lock as well');
}

/** Applies `followCreate`. Repeating it with the same settings and key changes nothing. */
export function applyFollowCreate(tx: Transaction, command: FollowCommand<'followCreate'>): Verdict {
  const { name } = command;
  const follows = tx.state.table('follow');
  const known = follows.get(name);
  const { rollback = known === undefined ? 'failed' : known.settings.rollback } = command.settings;
  const settings = { ...command.settings, ...(rollback && { rollback }) };
  if (known !== undefined) {
    const given = command.key === undefined ? undefined : existingKey(tx, command.key);
    const isSameKey = given === undefined ? known.key.isOwn : 'id' in given && given.id === known.key.id;
    if (isSameKey && same(known.settings, settings)) return unchanged();
    const message = `follow ${name} exists with other settings: change them with \`n3xctl follow set ${name}\``;
    return no(ERROR_CODES.conflict, message, { name });
  }
  if (follows.size >= FOLLOWS_MAX) return limitReached('the cluster', FOLLOWS_MAX, 'follows');
  const key =
    lockRefusal(settings) ?? (command.key === undefined ? createOwnKey(tx, command) : existingKey(tx, command.key));
  if ('ok' in key) return key;
  const made = { createdAtMs: tx.atMs, createdIndex: tx.index, modifiedIndex: tx.index };
  tx.put<Follow>({
    kind: 'follow',
    name,
    settings,
    key,
    hosts: [],
    strays: [],
    collections: [],
    outcomes: [],
    ...made,
  });
  tx.event(aboutFollow(command), 'Created', `follows ${settings.flake}`);
  return done();
}

/** Returns the settings with the changes applied. Null or false turns a setting off. */
function changedSettings(before: FollowSettings, changes: FollowChanges): FollowSettings {
  const {
    window = before.window,
    signers = before.signers,
    take = before.take,
    skipsHosts = before.skipsHosts,
  } = changes;
  const { lock = before.rollout.lock, ...options } = inOrder(changes.rollout ?? {});
  return inOrder({
    flake: changes.flake ?? before.flake,
    intervalSeconds: changes.intervalSeconds ?? before.intervalSeconds,
    stepSeconds: changes.stepSeconds ?? before.stepSeconds,
    window: window ?? undefined,
    signers: signers ?? undefined,
    take: take || undefined,
    skipsHosts: skipsHosts || undefined,
    rollback: changes.rollback ?? before.rollback,
    rollout: { ...before.rollout, ...(lock === null && { lockSlots: undefined }), ...options, lock: lock ?? undefined },
  });
}

/** The settings by which a commit is checked and planned. */
function planningSettings({ flake, signers, take, skipsHosts, rollout }: FollowSettings): unknown {
  return [flake, signers, take, skipsHosts, rollout];
}

/** Applies `followSet`. A commit that is refused or has not begun is judged again by the new settings. */
export function applyFollowSet(tx: Transaction, follow: Follow, command: FollowCommand<'followSet'>): Verdict {
  const settings = changedSettings(follow.settings, command.changes);
  const named = lockRefusal(settings) ?? (command.key === undefined ? follow.key : existingKey(tx, command.key));
  if ('ok' in named) return named;
  const key = named.id === follow.key.id ? follow.key : named;
  if (key === follow.key && same(settings, follow.settings)) return unchanged();
  if (key !== follow.key) dropOwnKey(tx, follow);
  let next: Follow = { ...follow, settings, key, trouble: undefined };
  // With another window, the recorded opening of the old one no longer counts.
  if (isChanging(next) && !same(settings.window, follow.settings.window)) next = changed(next, { opening: undefined });
  // The commit is only planned, or was refused. One that has failed and was rolled back (`returned`) is not planned
  // again.
  const isReplannable =
    follow.change?.phase === 'planned' || (lastFailure(follow)?.result ?? 'returned') !== 'returned';
  if (isReplannable && (key !== follow.key || !same(planningSettings(settings), planningSettings(follow.settings))))
    next = {
      ...endReplaced(tx, next, 'the settings of the follow have changed'),
      // During a catch-up (of hosts or guests that stayed behind) the head is kept. So only the catch-up is tried
      // again, and manual changes to other objects are not overwritten.
      head: follow.change?.catchesUp && settings.flake === follow.settings.flake ? follow.head : undefined,
    };
  tx.put(next);
  tx.event(aboutFollow(follow), 'Changed', 'its settings were changed');
  return done();
}

/** Applies `followDelete`. Hosts and objects stay as they are. Hosts that are rolling back finish that. */
export function applyFollowDelete(tx: Transaction, follow: Follow): Verdict {
  abortRollout(tx, follow);
  dropOwnKey(tx, follow);
  tx.delete(follow);
  const left = hasBegun(follow)
    ? `, and commit ${shortCommit(follow.base ?? '')} stays where it is already deployed`
    : '';
  tx.event(aboutFollow(follow), 'Deleted', `deleted${left}`);
  return done();
}

export function applyFollowPause(tx: Transaction, follow: Follow): Verdict {
  if (follow.paused) return unchanged();
  tx.put({ ...follow, paused: true, pausedAtMs: tx.atMs });
  tx.event(aboutFollow(follow), 'Paused', 'no further commit is deployed, and no further host or guest is updated');
  return done();
}

/**
 * Applies `followResume`. A commit that has not begun is planned again, because the cluster may have changed since its
 * plan.
 */
export function applyFollowResume(tx: Transaction, follow: Follow): Verdict {
  const isDeploying = isChanging(follow) && hasBegun(follow);
  if (!follow.paused && (isDeploying || follow.head === undefined)) return unchanged();
  const resumed = { paused: undefined, pausedAtMs: undefined };
  if (isDeploying) tx.put({ ...changed(follow, { wasPaused: true }), ...resumed });
  else {
    abortRollout(tx, follow);
    tx.put({ ...follow, ...resumed, change: undefined, head: undefined, retries: true, trouble: undefined });
  }
  tx.event(
    aboutFollow(follow),
    'Resumed',
    isDeploying ? 'the deployment of its commit continues' : 'the head of the branch is deployed next',
  );
  return done();
}

/**
 * Applies `followApprove`: allows the deletions of a waiting commit, or accepts a commit that has rewritten the
 * branch's history.
 */
export function applyFollowApprove(
  tx: Transaction,
  follow: Follow,
  { commit }: FollowCommand<'followApprove'>,
): Verdict {
  const short = `commit ${shortCommit(commit)}`;
  if (isChanging(follow) && follow.change.commit === commit && follow.change.steps.some(needsApproval)) {
    if (follow.change.approved) return unchanged();
    tx.put(changed(follow, { approved: true }));
    tx.event(aboutFollow(follow), 'Approved', `${short} may delete, and start empty volumes`);
    return done();
  }
  if (follow.accepted === commit && follow.head === undefined) return unchanged();
  if (follow.head === commit && lastFailure(follow)?.result === 'rewritten') {
    tx.put({ ...follow, accepted: commit, head: undefined });
    tx.event(aboutFollow(follow), 'Approved', `${short} may replace the history`);
    return done();
  }
  const message = `${short} does not wait for an approval: see \`n3xctl follow show ${follow.name}\``;
  return no(ERROR_CODES.conflict, message, { name: follow.name });
}

/**
 * Pauses all follows after a recovery, because the recovered state may be old, and its hosts may be missing. Returns a
 * note for the user about each.
 */
export function pauseFollows(tx: Transaction): string[] {
  const running = [...tx.state.table('follow').all()].filter(({ paused }) => !paused);
  for (const follow of running) applyFollowPause(tx, follow);
  return running.map(
    ({ name }) => `follow ${name} is paused: run \`n3xctl follow resume ${name}\` when the hosts are back`,
  );
}
