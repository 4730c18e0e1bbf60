/** Invariants of secrets. */
import { isCarriedName } from '../../model/secret/carried.ts';
import { isOfProject, NO_HOST_ID, readerOf } from '../../model/secret/secret.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { findProject } from '../project/find.ts';
import type { ClusterState } from '../state/state.ts';
import { secretsOfSet, secretUses } from './uses.ts';

/**
 * Checks that every secret in use exists, and that every secret's project exists. Also checks the wraps (the data key,
 * encrypted for one reader): one per reader, for members only, and each host with one is recorded in `toldHostIds`, the
 * hosts that may know the value.
 */
export function checkSecrets(state: ClusterState, found: string[]): void {
  const secrets = state.table('secret');
  const ipmiSecrets = [...state.hosts()].flatMap(({ powerMethod: one }) => (one?.type === 'ipmi' ? one.secret : []));
  const uses = secretUses(state);
  for (const name of [
    ...uses.keys(),
    ...ipmiSecrets,
    ...[...state.table('backuptarget').all()].flatMap(({ keys }) => [keys?.secret ?? [], keys?.forAgents ?? []].flat()),
    ...[...state.table('vmset').all()].flatMap(secretsOfSet),
  ]) {
    if (secrets.get(name) === undefined) found.push(`secret ${name} is in use, but does not exist`);
  }
  for (const { name, wraps, toldHostIds } of secrets.all()) {
    if (isOfProject(name) && findProject(state, projectOf(name)) === undefined)
      found.push(`secret ${name} has no project`);
    if (isCarriedName(name) && uses.get(name)?.[0]?.spec.carrySecrets !== true)
      found.push(`secret ${name} has the files of no VM with carrySecrets`);
    const ids = wraps.map(({ hostId }) => hostId);
    if (new Set(wraps.map(readerOf)).size < ids.length) found.push(`secret ${name} has two wraps for one reader`);
    for (const id of ids.filter((one) => one !== NO_HOST_ID)) {
      if (state.host(id) === undefined) found.push(`secret ${name} has a wrap for host ${id}, which is no member`);
      if (!toldHostIds.includes(id)) found.push(`secret ${name} does not record that host ${id} can read it`);
    }
  }
}
