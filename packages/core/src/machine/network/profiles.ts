/** Creates and deletes user-defined link profiles, which are named settings for traffic shaping. */
import { ERROR_CODES } from '../../base/errors.ts';
import {
  findProfile,
  LINK_PROFILES,
  PROFILE_NUMBERS,
  profileText,
  unknownProfileText,
} from '../../model/host/link-profile.ts';
import { PROFILES_MAX } from '../../model/host/shaping.ts';
import type { Entry } from '../kind.ts';
import { listed } from '../rollout/guard.ts';
import { same } from '../state/difference.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, limitReached, no, unchanged, type Verdict } from '../verdict.ts';
import type { NetworkCommand } from './commands.ts';

/** Refuses the name of a profile that does not exist. Undefined if it exists, or if no name is given. */
export function profileRefusal({ cluster }: ClusterState, name: string | null | undefined): Verdict | undefined {
  if (typeof name !== 'string' || findProfile(cluster, name) !== undefined) return undefined;
  if (name === 'default') return no(ERROR_CODES.invalid, 'shape: default shapes nothing: leave it out, or send null');
  return no(ERROR_CODES.invalid, unknownProfileText(name), { name });
}

export function applyLinkProfileCreate(
  tx: Transaction,
  { name, links }: NetworkCommand<'linkProfileCreate'>,
  { cluster }: Entry,
): Verdict {
  const { linkProfiles = [] } = cluster;
  if (Object.hasOwn(LINK_PROFILES, name))
    return no(ERROR_CODES.conflict, `link profile ${name} is built in: choose another name`, { name });
  const existing = linkProfiles.find((one) => one.name === name);
  if (existing !== undefined) {
    const message = `link profile ${name} exists with other values: delete it first, or choose another name`;
    return same(existing.links, links) ? unchanged() : no(ERROR_CODES.conflict, message, { name });
  }
  if (linkProfiles.length >= PROFILES_MAX) return limitReached('the cluster', PROFILES_MAX, 'link profiles');
  // Hosts recognise a profile's traffic queues by its number. Avoid reusing the lowest free number: a host that was
  // unreachable may still have the queues of a deleted profile.
  let number = tx.index % PROFILE_NUMBERS;
  while (linkProfiles.some((one) => one.number === number)) number = (number + 1) % PROFILE_NUMBERS;
  tx.put({ ...cluster, linkProfiles: [...linkProfiles, { name, links, number }] });
  tx.event({ kind: 'cluster', name: cluster.name }, 'LinkProfileCreated', profileText(name, links));
  return done();
}

export function applyLinkProfileDelete(
  tx: Transaction,
  { name }: NetworkCommand<'linkProfileDelete'>,
  { cluster }: Entry,
): Verdict {
  const { state } = tx;
  if (Object.hasOwn(LINK_PROFILES, name))
    return no(ERROR_CODES.refused, `link profile ${name} is built in: you can delete only your own`, { name });
  if (findProfile(cluster, name) === undefined) return no(ERROR_CODES.notFound, unknownProfileText(name), { name });
  const users = [
    ...[...state.hosts()].filter(({ shape }) => shape?.profile === name),
    ...[...state.table('network').all()].filter(({ spec }) => spec.shape === name),
    ...[...state.vms()].filter(({ shape }) => shape === name),
  ].map((one) => `${one.kind} ${one.name}`);
  if (users.length > 0) {
    const message = `link profile ${name} is in use by ${listed(users.sort())}: first set their profile to default`;
    return no(ERROR_CODES.refused, message, { name });
  }
  tx.put({ ...cluster, linkProfiles: cluster.linkProfiles?.filter((one) => one.name !== name) });
  tx.event({ kind: 'cluster', name: cluster.name }, 'LinkProfileDeleted', name);
  return done();
}
