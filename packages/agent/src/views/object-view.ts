/**
 * Converts an object of any kind to its view, for watches. A kind that is missing from the table fails the type check.
 */
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { ClusterObject } from '@n3x/core/model/object';
import { jobView, scheduleView, targetView } from './backup-view.ts';
import { deviceView } from './device-view.ts';
import { followView } from './follow-view.ts';
import { imageView } from './image-view.ts';
import { rolloutView } from './rollout-view.ts';
import { secretView } from './secret-view.ts';
import { setView } from './set-view.ts';
import { snapshotView } from './snapshot-view.ts';
import { hostView, keyView, lockView, networkView, projectView, tokenView, vmView } from './views.ts';
import { volumeView } from './volume-view.ts';
import { channelView } from './warning-view.ts';

/** Maps each kind to the type of its objects. */
type ObjectsByKind = { [One in ClusterObject as One['kind']]: One };
type View<Stored> = (state: ClusterState, object: Stored, nowMs: number, leaderId: number) => unknown;

/** For a kind that has nothing to hide, and nothing to add. */
const AS_STORED: View<unknown> = (_state, object) => object;

const VIEWS: { readonly [Kind in keyof ObjectsByKind]: View<ObjectsByKind[Kind]> } = {
  cluster: AS_STORED,
  host: (state, host, _nowMs, leaderId) => hostView(state, host, leaderId),
  vm: vmView,
  vmset: setView,
  secret: (state, secret) => secretView(state, secret),
  image: imageView,
  backup: (state, job) => jobView(state, job),
  backupschedule: scheduleView,
  backuptarget: targetView,
  channel: (_state, channel) => channelView(channel),
  device: deviceView,
  follow: followView,
  install: AS_STORED,
  bootimage: AS_STORED,
  token: tokenView,
  user: AS_STORED,
  key: keyView,
  policy: AS_STORED,
  lock: (_state, lock) => lockView(lock),
  mirror: AS_STORED,
  network: networkView,
  project: projectView,
  rollout: rolloutView,
  rollouthost: AS_STORED,
  snapshot: snapshotView,
  volume: (state, volume) => volumeView(state, { volume, vm: undefined }),
  event: AS_STORED,
};

function viewOf<Kind extends keyof ObjectsByKind>(kind: Kind): View<ObjectsByKind[Kind]> {
  return VIEWS[kind];
}

/** An object in the form that the list of its kind has. `leaderId` is 0 when no leader is known. */
export function objectView(state: ClusterState, object: ClusterObject, leaderId: number, nowMs: number): unknown {
  return viewOf(object.kind)(state, object, nowMs, leaderId);
}
