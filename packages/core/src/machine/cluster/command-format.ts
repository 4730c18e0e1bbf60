/** Raises the command format in force, which is the version of the commands that all hosts write and apply. */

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
  const lackingHosts = hostsWithoutFormat(tx.state, format).map(({ name }) => name);
  if (lackingHosts.length > 0) {
    return no(
      ERROR_CODES.refused,
      `command format ${format} is not supported by ${lackingHosts.slice(0, 8).join(', ')}: upgrade them first`,
      {
        format,
        hosts: lackingHosts.slice(0, 64),
      },
    );
  }
  tx.put({ ...cluster, commandFormat: format });
  // From this format on, each VM records where its data is (`dataPlaces`). Fill that in for the existing VMs.
  if (cluster.commandFormat < PLACES_SINCE && format >= PLACES_SINCE) introducePlaces(tx);
  tx.event(
    { kind: 'cluster', name: cluster.name },
    'CommandFormatRaised',
    `the cluster now uses command format ${format} instead of ${cluster.commandFormat}: older builds of n3xd can no longer be members`,
  );
  return done();
}
