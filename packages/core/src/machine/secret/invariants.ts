/** Invariants of secrets. */
import { isTargetSecret, NO_HOST_ID, readerOf } from '../../model/secret/secret.ts';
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
  for (const name of [
    ...secretUses(state).keys(),
    ...ipmiSecrets,
    ...[...state.table('backuptarget').all()].flatMap(({ keys }) => [keys?.secret ?? [], keys?.forAgents ?? []].flat()),
    ...[...state.table('vmset').all()].flatMap(secretsOfSet),
  ]) {
    if (secrets.get(name) === undefined) found.push(`secret ${name} is in use, but does not exist`);
  }
  for (const { name, wraps, toldHostIds } of secrets.all()) {
    if (!isTargetSecret(name) && findProject(state, projectOf(name)) === undefined)
      found.push(`secret ${name} has no project`);
    const ids = wraps.map(({ hostId }) => hostId);
    if (new Set(wraps.map(readerOf)).size < ids.length) found.push(`secret ${name} has two wraps for one reader`);
    for (const id of ids.filter((one) => one !== NO_HOST_ID)) {
      if (state.host(id) === undefined) found.push(`secret ${name} has a wrap for host ${id}, which is no member`);
      if (!toldHostIds.includes(id)) found.push(`secret ${name} does not record that host ${id} can read it`);
    }
  }
}
