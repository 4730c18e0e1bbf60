/** Implements `n3x-sim whatif`. It answers a what-if question from n3xctl by simulating a backup of a real cluster. */
import { BackupReader } from '@n3x/core/api/backup-file';
import { FIRST_RUN_TIME_FACTOR, type WhatifReply, type WhatifRequest, whatifRequestSchema } from '@n3x/core/api/whatif';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import { ClusterState } from '@n3x/core/machine/state/state';
import { answer } from '../whatif/answer.ts';
import { CannotSimulateError } from '../whatif/run.ts';
import { OriginalCluster } from '../whatif/twin.ts';

/** Maximum product of hosts and objects. Each simulated host holds the whole state, so this limits the memory. */
const SIZE_MAX = 250_000;

function requestOf(line: Buffer): WhatifRequest {
  try {
    return whatifRequestSchema.parse(JSON.parse(line.toString()));
  } catch (cause) {
    throw new N3xError(ERROR_CODES.invalid, 'standard input has no request: use `n3xctl whatif`', { cause });
  }
}

/**
 * Computes the reply. `input` is one line of JSON with the request, followed by a cluster backup. Throws `N3xError` for
 * any other input.
 */
export function replyTo(input: Buffer): WhatifReply {
  const end = input.indexOf('\n') + 1;
  const { question, leader, runs, timeMs, shapes } = requestOf(input.subarray(0, end));
  const startMs = performance.now();
  const records: (readonly [string, Uint8Array])[] = [];
  const reader = new BackupReader({ name: 'standard input', onRecord: (record) => records.push(record) });
  reader.push(input.subarray(end));
  const { commandFormat, n3xVersion, index, madeAtMs, hosts, vms } = reader.end();
  if (commandFormat !== COMMAND_FORMATS[1]) {
    const formats = `the cluster (n3x ${n3xVersion}) uses command format ${commandFormat}, and n3x-sim uses ${COMMAND_FORMATS[1]}`;
    return { unable: `${formats}: install the same version everywhere` };
  }
  if (hosts * (hosts + vms) > SIZE_MAX) return { unable: `${hosts} hosts with ${vms} VMs are too many for it` };
  const original = new OriginalCluster(ClusterState.fromRecords(index, records), leader, madeAtMs);
  // The first run may take longer than the time limit, so that there is at least one result.
  const isLate = (finishedRuns: number) =>
    performance.now() - startMs > timeMs * (finishedRuns === 0 ? FIRST_RUN_TIME_FACTOR : 1);
  try {
    return { answer: answer(original, question, runs, isLate, shapes) };
  } catch (error) {
    if (error instanceof CannotSimulateError) return { unable: error.message };
    if (error instanceof N3xError) return { refused: { code: error.code, message: error.message } };
    throw error;
  }
}
