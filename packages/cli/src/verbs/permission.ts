/**
 * Checks a permission in advance, for commands that listen on a port. Otherwise a missing permission would show only at
 * the first connection.
 */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../invocation/context.ts';

/** Rejects with `N3X_FORBIDDEN` unless the user may do the action. */
export async function throwIfForbidden(context: Context, query: { action: string; name: string }): Promise<void> {
  if (!context.client.hasKey) return;
  const { allowed, message } = await context.call('can', { query });
  if (!allowed) throw new N3xError(ERROR_CODES.forbidden, message);
}
