/** Raises the command format in force, which is the version of the commands that all hosts write and apply. */

import { ERROR_CODES } from '../../base/errors.ts';
import { migrateRecords } from '../../migrations/migrations.ts';
import type { Cluster } from '../../model/cluster/cluster.ts';
import type { Entry } from '../kind.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, unchanged, type Verdict } from '../verdict.ts';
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
  raiseFormat(tx, cluster, format);
  return done();
}

/** Puts a format in force, and migrates the records to it. */
export function raiseFormat(tx: Transaction, cluster: Cluster, format: number): void {
  tx.put({ ...cluster, commandFormat: format });
  migrateRecords(tx, cluster.commandFormat, format);
  tx.event(
    { kind: 'cluster', name: cluster.name },
    'CommandFormatRaised',
    `the cluster now uses command format ${format} instead of ${cluster.commandFormat}: older builds of n3xd can no longer be members`,
  );
}
