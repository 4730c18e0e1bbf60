import type { Context } from '../../invocation/context.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseWholeNumber } from '../../sdk/requests/number.ts';
import { findEither, showSet, showVm } from '../../verbs/vm-or-set.ts';
import { waitDeadlines } from '../../wait/vm-wait.ts';
import type { RestoreVmFlags } from '../volume/restore.ts';

/**
 * `vm rollback NAME [SNAPSHOT]`: returns a VM or set to an earlier build. With a snapshot or `--with-data`, it also
 * restores the VM's volumes.
 */
export async function rollback(
  context: Context,
  [name = '', snapshotArg]: readonly string[],
  options: RestoreVmFlags & { readonly to?: string; readonly wait?: boolean; readonly withData?: true },
): Promise<void> {
  context.refuseStale();
  if (snapshotArg !== undefined && (options.snapshot ?? options.to) !== undefined) {
    throw new UsageError(`${snapshotArg} names a snapshot: leave out --snapshot and --to`);
  }
  const snapshot = snapshotArg ?? options.snapshot;
  if (options.withData === true || snapshot !== undefined) {
    const { restoreVm } = await import('../volume/restore.ts');
    return await restoreVm(context, name, { ...options, ...(snapshot !== undefined && { snapshot }) });
  }
  if (options.keepBuild === true) throw new UsageError('--keep-build goes with a snapshot, or with --with-data');
  const deadlines = waitDeadlines(context, options.wait === true);
  const waitDeadline = options.wait === true ? deadlines.whole : undefined;
  const body = options.to === undefined ? {} : { to: parseWholeNumber('--to', options.to, 1, Number.MAX_SAFE_INTEGER) };
  const found = await findEither(context, name, deadlines.request);
  const request = { deadline: deadlines.request, params: { name }, body };
  if ('set' in found) {
    (await import('../k3s/parts.ts')).checkRollback(found.set, body.to);
    const answer = await context.call('rollbackSet', request);
    context.warn(answer.notes ?? []);
    return await showSet(context, answer, waitDeadline, 'rollback');
  }
  const answer = await context.call('rollbackVm', request);
  context.warn(answer.notes ?? []);
  await showVm(context, answer, waitDeadline, 'rollback');
}
