/** Invariants of users and keys. */
import type { Grant } from '../../model/role.ts';
import { findProject } from '../project/find.ts';
import type { ClusterState } from '../state/state.ts';

/** No grant outlives its project, and no key its user. Otherwise a new one with the same name would inherit it. */
export function checkUsers(state: ClusterState, found: string[]): void {
  const check = (whose: string, grant: Grant | undefined): void => {
    if (grant?.project === undefined || findProject(state, grant.project) !== undefined) return;
    found.push(`${whose} has a grant in project ${grant.project}, which does not exist`);
  };
  for (const { name, grants } of state.table('user').all()) for (const grant of grants) check(`user ${name}`, grant);
  for (const { id, user, grant } of state.table('key').all()) {
    check(`key ${id}`, grant);
    if (user !== undefined && state.table('user').get(user) === undefined) {
      found.push(`key ${id} belongs to user ${user}, who does not exist`);
    }
  }
}
