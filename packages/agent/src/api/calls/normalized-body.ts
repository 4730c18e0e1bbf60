/**
 * Normalises the bodies of requests about objects that files can declare, before validation. It converts alternative
 * spellings, and fills in the defaults that no schema has.
 */
import { normalized } from '@n3x/core/api/normalize';
import type { OperationId } from '@n3x/core/api/routes';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { specOf } from '@n3x/core/notes/vm-change';
import type { ApiBackend } from './backend.ts';

const SINGLE_OBJECT_OPERATIONS: ReadonlySet<OperationId> = new Set([
  'createVm',
  'planVm',
  'putVm',
  'updateVm',
  'createSet',
  'planSet',
  'updateSet',
  'createImage',
  'mapDevice',
  'setProject',
  'addBackupSchedule',
  'setBackupSchedule',
]);

function normalizedObject(state: ClusterState | null, input: unknown, name: unknown = Object(input).name): unknown {
  const stored = typeof name === 'string' ? (state?.vm(name) ?? state?.table('vmset').get(name)) : undefined;
  return normalized(input, stored && specOf(stored));
}

/** The unchecked body of a request, as its schema should get it. `name` comes from its path. */
export function normalizedBody(backend: ApiBackend, id: OperationId, body: unknown, name: unknown): unknown {
  if (SINGLE_OBJECT_OPERATIONS.has(id)) return normalizedObject(backend.state(), body, name);
  if (id !== 'planCollection' && id !== 'applyCollection') return body;
  const fields: Record<string, unknown> = Object(body);
  const { objects } = fields;
  if (!Array.isArray(objects)) return body;
  return { ...fields, objects: objects.map((one) => normalizedObject(backend.state(), one)) };
}
