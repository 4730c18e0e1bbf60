/** The dashboards, the alerts and the manual agree with the table of metrics. `N3X_REWRITE=1` updates the manual's table. */
import { readFileSync, writeFileSync } from 'node:fs';
import { HOST_STATES } from '@n3x/agent/observe/metrics/figures';
import { METRICS } from '@n3x/agent/observe/metrics/table';
import { vmPhaseSchema } from '@n3x/core/model/vm/vm';
import t from 'tap';
import { ALERTS, DASHBOARDS, found, type Query, queriesOf } from './shipped.ts';

const NAME = /\b((?:n3x|process)_\w+)/g;
const VALUES: Readonly<Record<string, readonly string[]>> = { phase: vmPhaseSchema.options, state: HOST_STATES };
const SERIES = new Map(
  Object.entries(METRICS).flatMap(([name, { type, labels }]) =>
    (type === 'histogram' ? ['_bucket', '_sum', '_count'] : ['']).map((end) => {
      const all = ['job', 'instance', 'host', ...labels, ...(end === '_bucket' ? ['le'] : [])];
      return [name + end, { name, type, labels: all }] as const;
    }),
  ),
);
const QUERIES: Query[] = [
  ...DASHBOARDS.flatMap(queriesOf),
  ...ALERTS.map(({ alert, expr, annotations }) => {
    return { where: alert, expr, shows: found(JSON.stringify(annotations), /\$labels\.(\w+)/g) };
  }),
];

function* selectorProblems(name: string, matchers: string, isRate: boolean): Generator<string> {
  const series = SERIES.get(name);
  if (series === undefined) return yield `no metric ${name}`;
  if (isRate && series.type === 'gauge') yield `${name} has no rate`;
  for (const [, label = '', value = ''] of matchers.matchAll(/(\w+)[=!~]+"(.*?)"/g)) {
    if (!series.labels.includes(label)) yield `no label ${label}`;
    else if (!value.split('|').every((one) => one[0] === '$' || VALUES[label]?.includes(one)))
      yield `no value ${value}`;
  }
}

function problemsOf({ expr, shows }: Omit<Query, 'where'>): string[] {
  const selectors = [...expr.matchAll(/(rate\(|increase\()?\b((?:n3x|process)_\w+)(?:{(.*?)})?/g)];
  const labels = found(expr, NAME).flatMap((name) => SERIES.get(name)?.labels ?? []);
  const grouped = found(expr, /\b(?:by|on) \((.*?)\)/g).flatMap((list) => list.split(', '));
  const left = /\b(?:sum|max|group)\b/.test(expr) ? grouped : labels;
  return [
    ...(selectors.length === 0 ? ['no metric'] : []),
    ...selectors.flatMap(([, rate, name = '', matchers = '']) => [
      ...selectorProblems(name, matchers, rate !== undefined),
    ]),
    ...grouped.filter((label) => !labels.includes(label)).map((label) => `no label ${label}`),
    ...shows.filter((label) => !left.includes(label)).map((label) => `cannot show ${label}`),
  ];
}

const page = (name: string): URL => new URL(`../../docs/${name}.md`, import.meta.url);

t.test('queries use only metrics, labels and values that exist', async (t) => {
  t.same(
    QUERIES.flatMap((query) => problemsOf(query).map((problem) => `${query.where}: ${problem}`)),
    [],
  );
  const wrong = { expr: 'sum by (pool) (rate(n3x_vms{phase="lots", vm="a"}[1m])) + n3x_vm', shows: ['phase'] };
  const expected =
    'n3x_vms has no rate, no value lots, no label vm, no metric n3x_vm, no label pool, cannot show phase';
  t.equal(problemsOf(wrong).join(', '), expected);
});

t.test('every metric is used, and every variable is defined', async (t) => {
  const used = new Set(QUERIES.flatMap(({ expr }) => found(expr, NAME)).map((name) => SERIES.get(name)?.name));
  t.same(used, new Set(Object.keys(METRICS)));
  for (const dashboard of DASHBOARDS) {
    const defined = dashboard.templating.list.map(({ name }) => name);
    t.same(new Set(found(JSON.stringify(dashboard), /\${?([a-z]+)/g)), new Set(defined), dashboard.title);
  }
});

t.test('a tile without data is neither blank nor green', async (t) => {
  // Grafana gives a missing value the lowest threshold's color, and shows no `noValue` in place of a name.
  const misleading = DASHBOARDS.flatMap(({ panels }) => panels).filter((panel) => {
    const text = JSON.stringify(panel);
    return (
      text.includes('"textMode":"name"') || (text.includes('"green","value":null') && !text.includes('"match":"null"'))
    );
  });
  t.same(misleading, []);
});

t.test('every alert has its runbook', async (t) => {
  const headings = found(readFileSync(page('guides/alerts'), 'utf8'), /^## (.*)/gm);
  t.same(
    ALERTS.map(({ alert, annotations }) => [alert, annotations['runbook'], annotations['help']]),
    headings.map((name) => {
      const path = `docs/guides/alerts.md#${name.toLowerCase()}`;
      return [name, path, `n3xctl manual ${path}`];
    }),
  );
});

t.test('the manual lists all metrics, and names no others', async (t) => {
  const rows = Object.entries(METRICS).map(
    ([name, { type, labels, help }]) => `| \`${name}\` | ${type} | ${labels.join(', ')} | ${help} |\n`,
  );
  const head = '| metric | type | labels | meaning |\n|---|---|---|---|\n';
  const wanted = readFileSync(page('reference/metrics'), 'utf8').split(head)[0] + head + rows.join('');
  if (process.env['N3X_REWRITE'] === '1') writeFileSync(page('reference/metrics'), wanted);
  t.equal(readFileSync(page('reference/metrics'), 'utf8'), wanted);
  const guides = ['guides/monitoring', 'guides/alerts'].map((name) => readFileSync(page(name), 'utf8'));
  t.same(
    found(wanted + guides.join(''), NAME).filter((name) => !(name in METRICS)),
    [],
  );
});
