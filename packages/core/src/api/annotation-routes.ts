/** Routes that read and change annotations. Every kind of object that has annotations uses these two. */
import type { z } from 'zod';
import type { SubjectKind } from '../model/object-kinds.ts';
import type { Route } from './route.ts';
import { CHANGE, READ } from './route-errors.ts';
import {
  annotateRequestSchema,
  annotationsResponseSchema,
  changeQuerySchema,
  changeResponseSchema,
  readQuerySchema,
} from './schemas.ts';

/** Builds the two routes at `path`. `what` names the kind of object in summaries, as in `a host`. */
export function annotationRoutes<Path extends Route['path'], Tag extends Route['tag'], Params extends z.ZodObject>(
  path: Path,
  tag: Tag,
  what: string,
  resource: SubjectKind,
  params: Params,
) {
  return {
    read: {
      method: 'GET',
      path,
      tag,
      params,
      query: readQuerySchema,
      changes: false,
      access: { action: 'read', resource, verb: 'get' },
      summary: `Show the annotations of ${what}`,
      answer: { type: 'json', schema: annotationsResponseSchema },
      errors: [...READ, 'N3X_NOT_FOUND'],
    },
    change: {
      method: 'POST',
      path,
      tag,
      params,
      query: changeQuerySchema,
      changes: true,
      dryRun: true,
      access: { action: 'write', resource, verb: 'annotate' },
      summary: `Set or remove annotations of ${what}`,
      description: 'A string sets an annotation, null removes it, and all others stay. n3x never interprets them.',
      body: annotateRequestSchema,
      answer: { type: 'json', schema: changeResponseSchema },
      errors: [...CHANGE, 'N3X_NOT_FOUND'],
    },
  } as const;
}
