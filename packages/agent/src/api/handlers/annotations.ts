/** Routes of the annotations of VMs, hosts and projects. */

import type { RouteResult } from '@n3x/core/api/routes';
import type { Annotations } from '@n3x/core/model/names';
import type { Call } from '../calls/call.ts';
import { condition } from '../calls/change.ts';
import { knownHost, knownProject, knownVm } from '../calls/unknown-object.ts';

type ReadCall = Call<'getVmAnnotations'> | Call<'getHostAnnotations'> | Call<'getProjectAnnotations'>;
type ChangeCall = Call<'annotateVm'> | Call<'annotateHost'> | Call<'annotateProject'>;
type Annotated = { readonly annotations?: Annotations | undefined; readonly modifiedIndex: number };

function answer(call: ReadCall, index: number, object: Annotated): RouteResult<'getVmAnnotations'> {
  const { annotations = {}, modifiedIndex } = object;
  return { annotations, modifiedIndex, index, stale: call.query.consistency === 'stale' };
}

async function annotate(call: ChangeCall, kind: 'vm' | 'host' | 'project'): Promise<RouteResult<'annotateVm'>> {
  const { name } = call.params;
  const { set } = call.body;
  return await call.change({ type: 'annotate', kind, name, set, ...condition(call) });
}

/** `GET /v1/vms/:name/annotations` */
async function getVmAnnotations(call: Call<'getVmAnnotations'>): Promise<RouteResult<'getVmAnnotations'>> {
  const state = await call.stateFor(call.query.consistency);
  const vm = knownVm(state, call.params.name);
  return answer(call, state.index, vm);
}

/** `POST /v1/vms/:name/annotations` */
function annotateVm(call: Call<'annotateVm'>): Promise<RouteResult<'annotateVm'>> {
  return annotate(call, 'vm');
}

/** `GET /v1/hosts/:name/annotations` */
async function getHostAnnotations(call: Call<'getHostAnnotations'>): Promise<RouteResult<'getHostAnnotations'>> {
  const state = await call.stateFor(call.query.consistency);
  const host = knownHost(state, call.params.name);
  return answer(call, state.index, host);
}

/** `POST /v1/hosts/:name/annotations` */
function annotateHost(call: Call<'annotateHost'>): Promise<RouteResult<'annotateHost'>> {
  return annotate(call, 'host');
}

/** `GET /v1/projects/:name/annotations` */
async function getProjectAnnotations(
  call: Call<'getProjectAnnotations'>,
): Promise<RouteResult<'getProjectAnnotations'>> {
  const state = await call.stateFor(call.query.consistency);
  const project = knownProject(state, call.params.name);
  return answer(call, state.index, project);
}

/** `POST /v1/projects/:name/annotations` */
function annotateProject(call: Call<'annotateProject'>): Promise<RouteResult<'annotateProject'>> {
  return annotate(call, 'project');
}

/** Handlers for annotations, by operation id. */
export const ANNOTATION_HANDLERS = {
  getHostAnnotations,
  annotateHost,
  getProjectAnnotations,
  annotateProject,
  getVmAnnotations,
  annotateVm,
};
