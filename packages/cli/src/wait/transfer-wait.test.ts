/** Verbs for which the host first takes over the VM's own data. */
import { ERROR_CODES } from '@n3x/core/base/errors';
import t from 'tap';
import { ApiDouble, apiError } from '../testing/api-double.ts';
import { makeVm } from '../testing/objects.ts';
import { runCli } from '../testing/run-cli.ts';

for (const [line, operation] of [
  ['backup create web', 'createBackup'],
  ['backup restore web --in-place', 'restoreBackup'],
  ['vm snapshot web', 'snapshotVm'],
] as const) {
  t.test(`${line} asks again when a long transfer has ended, and only then`, async (t) => {
    const api = await ApiDouble.start(t);
    const seen: string[] = [];
    api.on(operation, () => {
      seen.push('request');
      throw seen.length === 1
        ? apiError(ERROR_CODES.conflict, 'its data is being taken over', { name: 'web', isTransferring: true })
        : apiError(ERROR_CODES.conflict, 'the answer to the second request');
    });
    api.on('getVm', () => {
      const isTransferring = !seen.includes('transfer');
      seen.push(isTransferring ? 'transfer' : 'ended');
      return makeVm(
        isTransferring ? { volumeTransfer: { type: 'adopt', index: 5, volumes: [], isInPlace: true } } : {},
      );
    });
    const { stderr } = await runCli([...line.split(' '), '--socket', api.socket]);
    t.same(seen, ['request', 'transfer', 'ended', 'request']);
    t.match(stderr, 'the answer to the second request');
  });
}
