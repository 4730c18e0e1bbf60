/** `vm failover`: continues a VM of a lost host on another host, from its newest replica. */
import type { VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { clockText, lossText, replacedNotes } from '../../output/replica-text.ts';
import { vmLine } from '../../output/vm-text.ts';
import { findEither, notAVmError } from '../../verbs/vm-or-set.ts';
import { waitDeadlines, waitForVm } from '../../wait/vm-wait.ts';

export interface FailoverFlags {
  readonly acceptLoss?: true;
  readonly to?: string;
  readonly wait?: boolean;
}

/**
 * Adds a hint to a refusal: the time of the newest replica, and what a failover would lose. Returns other errors
 * unchanged.
 */
function withReplicaHint({ replicas }: VmView, error: unknown): unknown {
  const newest = replicas?.newest ?? null;
  if (newest === null || !(error instanceof N3xError) || error.code !== ERROR_CODES.refused) return error;
  const has = `the replica on ${newest.hosts.join(', ')} has the data of ${clockText(newest.atMs, Date.now())}`;
  const hint = `nothing was changed; ${has}, so a failover would lose ${lossText(newest.lossMs)}`;
  return new CommandFailure(error.code, error.message, { hint, details: { ...error.details, replica: newest } });
}

/** `vm failover VM`. */
export async function failover(context: Context, [name = '']: readonly string[], flags: FailoverFlags): Promise<void> {
  context.refuseStale();
  const { request: deadline, whole } = waitDeadlines(context, flags.wait === true);
  const found = await findEither(context, name, deadline);
  if ('set' in found) throw notAVmError(name);
  const request = { deadline, params: { name } };
  const body = { acceptLoss: flags.acceptLoss === true, ...(flags.to === undefined ? {} : { host: flags.to }) };
  const answer = await context.call('failoverVm', { ...request, body }).catch((error: unknown) => {
    throw withReplicaHint(found.vm, error);
  });
  context.showNotes(answer);
  const { snapshot, lossMs = 0, replaced } = answer;
  // Removing a host stops its VMs. Start the VM again if the replica shows that its guest was running before.
  const needsStart = found.vm.status.reason === 'HostRemoved' && snapshot?.consistency !== 'stopped';
  const moved = needsStart ? (await context.call('startVm', { ...request })).vm : answer.vm;
  const waits = flags.wait === true && moved.power === 'running';
  const vm = waits ? await waitForVm(context, { goal: 'running', vm: moved, deadline: whole }) : moved;
  const nowMs = Date.now();
  const text = () =>
    vmLine(
      vm,
      snapshot === undefined
        ? 'failed over to the peer of its mirrors, which may have old data'
        : `failed over with the data of ${clockText(snapshot.atMs, nowMs)}, and lacks ${lossText(lossMs)}`,
    );
  await context.show({ ...answer, vm }, { names: [name], text });
  for (const note of replacedNotes(replaced, nowMs)) context.tell(note);
  if (vm.power === 'stopped') context.tell(`start it with "n3xctl vm start ${name}"`);
}
