/**
 * Routes of locks; `routes.ts` joins them with all others. A claim is one client's request for a lock: it either holds
 * a slot or waits in the queue.
 */
import { z } from 'zod';
import { nameSchema } from '../model/names.ts';
import {
  lockAcquireRequestSchema,
  lockBreakRequestSchema,
  lockBreakResponseSchema,
  lockClaimResponseSchema,
  lockTokenRequestSchema,
  lockViewSchema,
} from './lock-schemas.ts';
import { routeTable } from './route.ts';
import { CHANGE, LIST, READ } from './route-errors.ts';
import { changeResponseSchema, listQuerySchema, listSchema, readQuerySchema } from './schemas.ts';

const nameParams = z.strictObject({ name: nameSchema });

/** The routes by operation id. */
export const LOCK_ROUTES = routeTable('locks', {
  listLocks: {
    method: 'GET',
    path: '/v1/locks',
    summary: 'List locks in use, with their holders and queues',
    access: { action: 'read', resource: 'lock', verb: 'list' },
    query: listQuerySchema,
    answer: { type: 'json', schema: listSchema(lockViewSchema) },
    errors: LIST,
  },
  getLock: {
    method: 'GET',
    path: '/v1/locks/:name',
    summary: 'Show one lock; not found when nobody holds it',
    access: { action: 'read', resource: 'lock', verb: 'get' },
    params: nameParams,
    query: readQuerySchema,
    answer: { type: 'json', schema: lockViewSchema },
    errors: [...READ, 'N3X_NOT_FOUND'],
  },
  acquireLock: {
    method: 'POST',
    path: '/v1/locks/:name/acquire',
    summary: 'Acquire a slot of a lock, or renew a claim',
    description:
      'With `wait`, a lock that is taken answers `waiting` immediately. Repeat the request with the same holder: it keeps its ' +
      'place in the queue, and answers when it gets a slot, after a third of `ttlMs`, or shortly before the request times out. ' +
      'Stop whatever the lock protects `holdMs` after the request was first sent, unless a renewal has succeeded by then.',
    access: { action: 'operate', resource: 'lock', verb: 'acquire' },
    params: nameParams,
    body: lockAcquireRequestSchema,
    answer: { type: 'json', schema: lockClaimResponseSchema },
    errors: [...CHANGE, 'N3X_LOCKED', 'N3X_LOCK_LOST'],
  },
  renewLock: {
    method: 'POST',
    path: '/v1/locks/:name/renew',
    summary: 'Renew a claim',
    access: { action: 'operate', resource: 'lock', verb: 'renew' },
    params: nameParams,
    body: lockTokenRequestSchema,
    answer: { type: 'json', schema: lockClaimResponseSchema },
    errors: [...CHANGE, 'N3X_LOCK_LOST'],
  },
  releaseLock: {
    method: 'POST',
    path: '/v1/locks/:name/release',
    summary: 'Release a slot, or leave the queue',
    access: { action: 'operate', resource: 'lock', verb: 'release' },
    params: nameParams,
    body: lockTokenRequestSchema,
    answer: { type: 'json', schema: changeResponseSchema },
    errors: [...CHANGE, 'N3X_LOCK_LOST'],
  },
  breakLock: {
    method: 'POST',
    path: '/v1/locks/:name/break',
    summary: "End another holder's claim, with a reason",
    description:
      'The holder finds out at its next renewal. Until then two clients may believe that they hold the lock, and only ' +
      'resources that compare fencing tokens are safe.',
    access: { action: 'govern', resource: 'lock', verb: 'break' },
    params: nameParams,
    body: lockBreakRequestSchema,
    answer: { type: 'json', schema: lockBreakResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
});
