/** Routes of join tokens; `routes.ts` joins them with all others. */
import { z } from 'zod';
import { routeTable } from './route.ts';
import { CHANGE, READ } from './route-errors.ts';
import {
  changeResponseSchema,
  listSchema,
  readQuerySchema,
  tokenCreateRequestSchema,
  tokenCreateResponseSchema,
  tokenViewSchema,
} from './schemas.ts';

const tokenParams = z.strictObject({
  id: z.string().regex(/^[0-9a-f]{16}$/, 'a token id is 16 hex digits, the part of the token before its secret'),
});

/** The routes by operation id. */
export const TOKEN_ROUTES = routeTable('tokens', {
  listTokens: {
    method: 'GET',
    path: '/v1/tokens',
    summary: 'List join tokens, without their secrets',
    access: { action: 'govern', resource: 'token', verb: 'list' },
    query: readQuerySchema,
    answer: { type: 'json', schema: listSchema(tokenViewSchema) },
    errors: READ,
  },
  createToken: {
    method: 'POST',
    path: '/v1/tokens',
    summary: 'Create a join token',
    description: 'Only this response shows the token. The cluster keeps a hash of it.',
    access: { action: 'govern', resource: 'token', verb: 'create' },
    body: tokenCreateRequestSchema,
    answer: { type: 'json', schema: tokenCreateResponseSchema },
    errors: CHANGE,
  },
  revokeToken: {
    method: 'DELETE',
    path: '/v1/tokens/:id',
    summary: 'Revoke a join token',
    access: { action: 'govern', resource: 'token', verb: 'revoke' },
    params: tokenParams,
    answer: { type: 'json', schema: changeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
});
