/** Invariants of users and keys. */
import type { Grant } from '../../model/user/role.ts';
import { fullKeyName } from '../../model/user/user.ts';
import { findProject } from '../project/find.ts';
import type { ClusterState } from '../state/state.ts';

/**
 * Checks that no grant outlives its project and no key its user, because a new project or user with the same name would
 * inherit it. Also checks that machine keys have unique names.
 */
export function checkUsers(state: ClusterState, found: string[]): void {
  const check = (whose: string, grant: Grant | undefined): void => {
    if (grant?.project === undefined || findProject(state, grant.project) !== undefined) return;
    found.push(`${whose} has a grant in project ${grant.project}, which does not exist`);
  };
  for (const { name, grants } of state.table('user').all()) for (const grant of grants) check(`user ${name}`, grant);
  const names = new Map<string, string>();
  for (const key of state.table('key').all()) {
    const { id, user, grant } = key;
    for (const name of key.type === 'machine' ? new Set([key.name ?? '', fullKeyName(key)]) : []) {
      if (names.has(name)) found.push(`keys ${names.get(name)} and ${id} are both called ${name}`);
      names.set(name, id);
    }
    check(`key ${id}`, grant);
    if (user !== undefined && state.table('user').get(user) === undefined) {
      found.push(`key ${id} belongs to user ${user}, who does not exist`);
    }
  }
}
