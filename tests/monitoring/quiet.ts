/** Scrapes simulated clusters for an hour of load, and lets promtool evaluate the shipped alerts on that. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promtool } from './prometheus.ts';
import { ALERTS_FILE, seriesIn } from './shipped.ts';
import { MeteredWorld } from './simulated.ts';

const STEP_SECONDS = 15;
const STEPS = 3600 / STEP_SECONDS;
/** VMs that stay for the whole hour, and steps for which each of the others lives. */
const KEPT = 6;

/** Each step creates, restarts and deletes a VM. From the tenth minute on, one daemon after the other restarts. */
function load(cluster: MeteredWorld, step: number): void {
  cluster.create(`vm-${step}`);
  cluster.send({ type: 'vmRestart', name: `vm-${step % KEPT}` });
  if (step >= 2 * KEPT) cluster.send({ type: 'vmDelete', name: `vm-${step - KEPT}` });
  cluster.run(STEP_SECONDS - 1);
  const host = cluster.world.hosts[(step - 40) / 4];
  host?.replaceBuild(host.formats);
  cluster.run(1);
}

/** The values of each series, as promtool reads them. */
async function record(cluster: MeteredWorld, dies: string | undefined): Promise<{ series: string; values: string }[]> {
  const all = new Map<string, string[]>();
  const note = (series: string, step: number, value: number): void => {
    const values = all.get(series) ?? new Array<string>(STEPS + 1).fill('_');
    all.set(series, values);
    values.splice(step, 2, String(value), 'stale');
  };
  for (let step = 0; step < STEPS; step++) {
    if (step === STEPS / 2 && dies !== undefined) cluster.host(dies).keepDown('power');
    load(cluster, step);
    for (const host of cluster.world.hosts) {
      const target = `job="n3x",instance="${host.name}"`;
      const text = host.isUp ? await cluster.scrape(host) : '';
      if (step === STEPS - 1) promtool(['check', 'metrics'], text);
      note(`up{${target}}`, step, Number(host.isUp));
      for (const [series, value] of seriesIn(text)) note(series.replace('{', `{${target},`), step, value);
    }
  }
  return [...all].map(([series, values]) => ({ series, values: values.join(' ') }));
}

/** The last two cases prove that this check notices alerts. */
const CASES: readonly { hosts: number; dies?: string; alerts?: readonly string[] }[] = [
  ...[1, 2, 3, 5].map((hosts) => ({ hosts })),
  { hosts: 1, dies: 'n1', alerts: ['N3xHostDown'] },
  { hosts: 3, dies: 'n2', alerts: ['N3xHostDown', 'N3xNoSpareVoter'] },
];

/** Throws unless exactly the expected alerts fire. */
export async function quiet(directory: string): Promise<void> {
  for (const { hosts, dies, alerts = [] } of CASES) {
    const cluster = new MeteredWorld(hosts);
    const series = await record(cluster, dies);
    const fired = {
      expr: 'group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[2h]))',
      eval_time: '1h',
      exp_samples: alerts.map((name) => ({ labels: `{alertname="${name}"}`, value: 1 })),
    };
    const interval = `${STEP_SECONDS}s`;
    const tests = [{ interval, input_series: series, promql_expr_test: [fired] }];
    const file = join(directory, 'hour.yml');
    await writeFile(file, JSON.stringify({ rule_files: [ALERTS_FILE], evaluation_interval: interval, tests }));
    promtool(['test', 'rules', file]);
    const what = `${dies === undefined ? 'healthy' : `${dies} dies`}, ${cluster.accepted} commands, ${series.length} series`;
    console.log(`cluster of ${hosts}, ${what}: ${alerts.join(', ') || 'no alert'}`);
  }
}
