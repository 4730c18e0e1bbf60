/** The usage history that a release has stored gives the figures that it showed. A daemon would show only the last month. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { HistoryFiles, HOST_FILE, poolFile, vmFile } from '@n3x/agent/observe/history/history-files';
import { seriesOf } from '@n3x/core/history/points';
import { HOST_METRICS, POOL_METRICS, VM_METRICS } from '@n3x/core/model/usage-history';
import t from 'tap';
import { type ShownUsage, unpackUsedHost } from './used-host.ts';

const HOUR_SECONDS = 3_600;
const WEEK_SECONDS = 7 * 86_400;

for (const release of ['bbaf659e', '5c191af5', 'b231e4ad'] as const) {
  t.test(`a host, a pool and a VM keep their history from ${release}`, async (t) => {
    const directory = t.testdir();
    await unpackUsedHost(release, directory);
    const shown: ShownUsage = JSON.parse(readFileSync(join(directory, 'usage.json'), 'utf8'));
    const files = new HistoryFiles(join(directory, 'data/usage'), { log: (_level, event) => t.fail(event) });
    for (const [file, metrics, seconds, expected] of [
      [HOST_FILE, HOST_METRICS, HOUR_SECONDS, shown.host],
      [poolFile('default'), POOL_METRICS, HOUR_SECONDS, shown.pool],
      [vmFile(shown.uid), VM_METRICS, HOUR_SECONDS, shown.vm],
      [vmFile(shown.uid), VM_METRICS, WEEK_SECONDS, shown.vmWeek],
    ] as const) {
      const { points } = seriesOf((await files.whole(file)).view(seconds, shown.atMs), metrics);
      t.not(expected.length, 0);
      t.strictSame(points.filter(({ samples }) => samples > 0).slice(0, expected.length), expected, file);
    }
  });
}
