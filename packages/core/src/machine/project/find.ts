/** Looks up projects. */
import { type Project, untouchedDefault } from '../../model/project/project.ts';
import { DEFAULT_PROJECT } from '../../model/vm/vm-name.ts';
import type { ClusterState } from '../state/state.ts';

/** The project with this name. `default` exists without a record until somebody changes it. */
export function findProject(state: ClusterState, name: string): Project | undefined {
  const project = state.table('project').get(name);
  if (project !== undefined || name !== DEFAULT_PROJECT || state.cluster === undefined) return project;
  return untouchedDefault(state.cluster.createdAtMs);
}
