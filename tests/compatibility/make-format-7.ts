/** The part of `make-data.ts` that needs a release with command format 7. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Series } from '@n3x/core/api/usage-history-routes';
import { type Host, until } from '../e2e/cluster.ts';
import type { ShownUsage } from './used-host.ts';

const SLOW_MS = 400_000;

/** Runs the VM `whole` until it has a usage history. Writes what the release shows of it, and returns the files to keep. */
export async function addUsage(host: Host, ctl: (line: string) => Promise<string>): Promise<string[]> {
  const top = async (line: string): Promise<Record<'items' | 'hosts' | 'pools', Series[]>> =>
    JSON.parse(await ctl(`top ${line} -o json`));
  // The last minute can still change.
  const finished = ([series]: Series[]) => series?.points.slice(0, -1).filter(({ samples }) => samples > 0) ?? [];

  await ctl('vm start whole --wait --timeout 400s');
  await until('a minute is measured', SLOW_MS, async () => finished((await top('whole --since 1h')).items).length > 0);
  await ctl('vm stop whole --wait --timeout 400s');
  const { hosts, pools } = await top('--host n1 --since 1h');
  const shown: ShownUsage = {
    atMs: Date.now(),
    uid: (await host.vm('whole')).uid,
    host: finished(hosts),
    pool: finished(pools),
    vm: finished((await top('whole --since 1h')).items),
    vmWeek: (await top('whole --since 7d')).items.flatMap(({ points }) => points.filter(({ samples }) => samples > 0)),
  };
  await writeFile(join(host.directory, 'usage.json'), JSON.stringify(shown));
  return ['usage.json'];
}
