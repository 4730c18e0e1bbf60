/** Handlers for projects, with their quotas and usage. */

import type { ProjectView } from '@n3x/core/api/project-routes';
import type { RouteResult } from '@n3x/core/api/routes';
import type { Command } from '@n3x/core/machine/command';
import { findProject } from '@n3x/core/machine/project/find';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { noteFields } from '@n3x/core/model/note';
import { DEFAULT_PROJECT } from '@n3x/core/model/vm/vm-name';
import { notesOn } from '@n3x/core/notes/notes';
import { projectView } from '../../views/views.ts';
import type { Call } from '../calls/call.ts';
import { condition } from '../calls/change.ts';
import { knownProject } from '../calls/unknown-object.ts';

/** All projects by name. Includes `default` even if it has no record. */
function allProjects(state: ClusterState): ProjectView[] {
  const projects = [...state.table('project').all()];
  const defaultProject = findProject(state, DEFAULT_PROJECT);
  const isListed = projects.some(({ name }) => name === DEFAULT_PROJECT);
  if (!isListed && defaultProject !== undefined) projects.push(defaultProject);
  return projects.sort((a, b) => (a.name < b.name ? -1 : 1)).map((project) => projectView(state, project));
}

/** `GET /v1/projects` */
function listProjects(call: Call<'listProjects'>): Promise<RouteResult<'listProjects'>> {
  return call.list(call.query, (state) => allProjects(state).filter(({ name }) => call.caller.sees('project', name)));
}

/** `GET /v1/projects/:name` */
async function getProject(call: Call<'getProject'>): Promise<RouteResult<'getProject'>> {
  const state = await call.stateFor(call.query.consistency);
  const project = knownProject(state, call.params.name);
  return projectView(state, project);
}

/** Proposes a command, and answers with the project after it. Another change may already have followed. */
async function changeProject(
  call: Call<'createProject'> | Call<'setProject'>,
  name: string,
  command: Command,
): Promise<RouteResult<'setProject'>> {
  const before = findProject(call.stateNow(), name);
  const { changed, index } = await call.command(command);
  const state = await call.stateAt(index);
  const project = knownProject(state, name);
  return { project: projectView(state, project), changed, index, ...noteFields(notesOn(state, before, project)) };
}

/** `POST /v1/projects` */
async function createProject(call: Call<'createProject'>): Promise<RouteResult<'createProject'>> {
  const { name, quotas, strategy } = call.body;
  const asked = { type: 'projectCreate', name, quotas, ...(strategy === undefined ? {} : { strategy }) } as const;
  return await changeProject(call, name, asked);
}

/** `POST /v1/projects/:name/settings` */
async function setProject(call: Call<'setProject'>): Promise<RouteResult<'setProject'>> {
  const { name } = call.params;
  const { quotas = {}, strategy, approve, withdraw } = call.body;
  return await changeProject(call, name, {
    type: 'projectSet',
    name,
    quotas,
    ...(approve === undefined ? {} : { approve }),
    ...(withdraw === undefined ? {} : { withdraw }),
    ...(strategy === undefined ? {} : { strategy }),
    ...condition(call),
  });
}

/** `DELETE /v1/projects/:name` */
async function deleteProject(call: Call<'deleteProject'>): Promise<RouteResult<'deleteProject'>> {
  const { name } = call.params;
  return await call.change({ type: 'projectDelete', name, ...condition(call) });
}

/** Handlers for projects, by operation id. */
export const PROJECT_HANDLERS = { listProjects, getProject, createProject, setProject, deleteProject };
