/**
 * Declares the simulator's rules for follows, which keep hosts and collections at the newest commit of a Git branch.
 * `follows.ts` checks them. Here a *guest* is a VM or a set, and to *go back* is to roll back.
 */
import { rule } from '../world/rule.ts';

const shows = ['entries', 'applies'] as const;

export const FOLLOW_ONCE = rule('follow once', {
  summary: 'a commit changes each host and guest once, and again only after a user has asked for that',
  broken: 'A commit was acted on again. Look at its earlier outcome, and at requests that arrived late or twice.',
  shows,
});

export const FOLLOW_ORDER = rule('follow order', {
  summary: 'commits are acted on one at a time, in the order of the branch',
  promise:
    'A commit begins only if it has been the head of the branch since the previous one has ended, or stood still.',
  broken: 'An old commit was acted on. Look at when its leader fetched it, and at the pushes after that.',
  shows,
});

export const FOLLOW_TRUSTED = rule('follow trusted', {
  summary: 'no unsigned commit is acted on, and no rewritten history without an approval',
  broken: 'A commit should have been refused. Look at its parent, and at the last commit that has begun.',
  shows,
});

export const FOLLOW_WINDOW = rule('follow window', {
  summary: 'no reboot or restart begins outside the window, except on the way back',
  promise: 'A reboot or restart begins only while the clock of the host that decides is within the window.',
  broken: 'Something restarted outside the window. Look at the time of that entry, and at the last jump of its clock.',
  shows,
});

export const FOLLOW_PAUSE = rule('follow pause', {
  summary: 'a paused follow gives no host its turn, and changes no guest',
  broken: 'Something changed during a pause. Look at what had been decided or requested before the pause.',
  shows,
});

export const FOLLOW_APPROVAL = rule('follow approval', {
  summary: 'nothing is deleted without an approval of that very commit',
  broken: 'A guest was deleted or a set has shrunk. Look at which commits users have approved.',
  shows,
});

export const FOLLOW_TURNS = rule('follow turns', {
  summary: 'guests come after the hosts, and restart one after the other',
  promise:
    'Guests change once the hosts run their systems. A step waits until the guests of the previous one were ready.',
  broken: 'A step came too early. Look at the reports about the guests of the previous step.',
  shows,
});

export const FOLLOW_BACK = rule('follow back', {
  summary: 'after a failure, what must go back is on the commit before',
  promise:
    'After a failure, what has failed runs what it ran before. With `--rollback all`, everything does. If a fault prevents that, the follow says so.',
  broken: 'Something has stayed with a failed commit. Look at the entries since the failure.',
  shows,
});

export const FOLLOW_TRUTH = rule('follow truth', {
  summary: 'hosts and guests get what the commit declares, and run it when it counts as deployed',
  broken: 'The cluster differs from the commit, and no user has interfered. Look at the plan of that commit.',
  shows,
});

export const FOLLOW_BUILT = rule('follow built', {
  summary: 'a guest gets a new build only after its host has built it, and while that build has a root',
  broken: 'A guest was not built ahead. Look at the reports of its host, and at what that host has released.',
  shows,
});

export const FOLLOW_BLAME = rule('follow blame', {
  summary: 'a failure takes back only what has failed',
  promise:
    'No guest goes back for the fault of another. Hosts go back only if a guest has no build that works on them.',
  broken: 'Something healthy went back. Look at which guest had failed, and at whether it was well before its step.',
  shows,
});

export const FOLLOW_ALONE = rule('follow alone', {
  summary: 'without any command, each good commit reaches every host and every healthy guest',
  promise:
    'A sick guest, a host that is off, an outage of Git or a garbage collection keeps no good commit from the others.',
  broken: 'A good commit has not arrived. Look at its outcome, and at what the follow has left behind.',
  shows,
});
