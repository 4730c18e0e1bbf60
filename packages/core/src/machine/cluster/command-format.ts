/** Raises the command format in force. */

import { ERROR_CODES } from '../../base/errors.ts';
import type { Entry } from '../kind.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, unchanged, type Verdict } from '../verdict.ts';
import { introducePlaces, PLACES_SINCE } from '../vm/data-places.ts';
import type { ClusterCommand } from './commands.ts';
import { hostsWithoutFormat } from './formats.ts';

/**
 * Applies `commandFormatRaise`. The hosts' support for the format is checked again here, because hosts may have joined
 * or changed since the command was proposed.
 */
export function applyCommandFormatRaise(
  tx: Transaction,
  { format }: ClusterCommand<'commandFormatRaise'>,
  { cluster }: Entry,
): Verdict {
  if (format <= cluster.commandFormat) return unchanged();
  const without = hostsWithoutFormat(tx.state, format).map(({ name }) => name);
  if (without.length > 0) {
    return no(
      ERROR_CODES.refused,
      `command format ${format} is not supported by ${without.slice(0, 8).join(', ')}: upgrade them first`,
      {
        format,
        hosts: without.slice(0, 64),
      },
    );
  }
  tx.put({ ...cluster, commandFormat: format });
  if (cluster.commandFormat < PLACES_SINCE && format >= PLACES_SINCE) introducePlaces(tx);
  tx.event(
    { kind: 'cluster', name: cluster.name },
    'CommandFormatRaised',
    `the cluster now uses command format ${format} instead of ${cluster.commandFormat}: older builds of n3xd can no longer be members`,
  );
  return done();
}
