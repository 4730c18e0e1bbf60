/** A real Prometheus with the shipped alerts, and promtool. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { testPort } from '@n3x/agent/transport/test-port';
import { until } from '../e2e/until.ts';
import { ALERTS_FILE } from './shipped.ts';

/** Runs promtool. Throws with its output if it fails. */
export function promtool(args: readonly string[], input = ''): void {
  const { status, stdout, stderr } = spawnSync('promtool', args, { input, encoding: 'utf8' });
  if (status !== 0) throw new Error(`promtool ${args.join(' ')}: ${stdout}${stderr}`);
}

interface Result {
  readonly metric: Readonly<Record<string, string>>;
  readonly values: readonly (readonly [number, string])[];
}

interface ActiveAlert {
  readonly state: string;
  readonly labels: { readonly alertname: string };
  readonly annotations: { readonly summary: string };
}

const UNIT_SECONDS: Readonly<Record<string, number>> = { m: 60, h: 3600, d: 86_400 };

/** Starts Prometheus. `speed` divides the times of the alerts, except those in seconds. */
export async function startPrometheus(directory: string, targets: readonly string[], tokenFile: string, speed: number) {
  const rules = (await readFile(ALERTS_FILE, 'utf8')).replace(
    /(?<=for: |\[)(\d+)([mhd])/g,
    (_, count: string, unit: string) => `${Math.ceil((Number(count) * (UNIT_SECONDS[unit] ?? 1)) / speed)}s`,
  );
  const config = {
    global: { scrape_interval: '4s', evaluation_interval: '4s' },
    rule_files: ['alerts.yml'],
    scrape_configs: [
      { job_name: 'n3x', authorization: { credentials_file: tokenFile }, static_configs: [{ targets }] },
    ],
  };
  await writeFile(join(directory, 'alerts.yml'), rules);
  await writeFile(join(directory, 'prometheus.yml'), JSON.stringify(config));
  const address = `127.0.0.1:${await testPort()}`;
  const args = ['--config.file=prometheus.yml', '--storage.tsdb.path=tsdb', `--web.listen-address=${address}`];
  const child = spawn('prometheus', [...args, '--log.level=error'], {
    cwd: directory,
    detached: true,
    stdio: 'inherit',
  });
  const ended = once(child, 'exit');
  const start = String(Date.now() / 1000);
  const ask = async <T>(path: string, query: Record<string, string> = {}): Promise<T> => {
    const answer = await fetch(`http://${address}/api/v1/${path}?${new URLSearchParams(query)}`);
    const text = await answer.text();
    if (!answer.ok) throw new Error(`${JSON.stringify(query)}: ${text}`);
    return JSON.parse(text).data;
  };
  await until('Prometheus answers', 60_000, () => ask('alerts'));
  return {
    firing: async () =>
      (await ask<{ alerts: ActiveAlert[] }>('alerts')).alerts.filter(({ state }) => state === 'firing'),
    /** The results of a query since the start. */
    history: async (query: string) =>
      (await ask<{ result: Result[] }>('query_range', { query, start, end: String(Date.now() / 1000), step: '4' }))
        .result,
    stop: async () => {
      child.kill();
      await ended;
    },
  };
}

/** A running Prometheus. */
export type Prometheus = Awaited<ReturnType<typeof startPrometheus>>;
