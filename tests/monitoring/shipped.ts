/** Reads the alerts and dashboards that n3x ships. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';

const FOLDER = join(import.meta.dirname, '../../packages/agent/monitoring');
export const ALERTS_FILE = join(FOLDER, 'alerts.yml');

interface Alert {
  readonly alert: string;
  readonly expr: string;
  readonly annotations: Readonly<Record<string, string>>;
}

interface Dashboard {
  readonly title: string;
  readonly templating: { readonly list: readonly { name: string; type: string; query: string }[] };
  readonly panels: readonly { title: string; targets: readonly { expr: string; legendFormat?: string }[] }[];
}

export const ALERTS: readonly Alert[] = parse(readFileSync(ALERTS_FILE, 'utf8')).groups[0].rules;

export const DASHBOARDS: readonly Dashboard[] = readdirSync(join(FOLDER, 'dashboards')).map((file) =>
  JSON.parse(readFileSync(join(FOLDER, 'dashboards', file), 'utf8')),
);

/** One query. `shows` are the labels that its legend or its text needs. */
export interface Query {
  readonly where: string;
  readonly expr: string;
  readonly shows: readonly string[];
}

/** The first group of each match. */
export function found(text: string, pattern: RegExp): string[] {
  return [...text.matchAll(pattern)].map((match) => match[1] ?? '');
}

/** The queries of a dashboard's panels and variables. */
export function queriesOf({ title, panels, templating }: Dashboard): Query[] {
  const variables = templating.list
    .filter(({ type }) => type === 'query')
    .map(({ name, query }) => {
      const [, expr = '', label = ''] = /^label_values\((.*), (\w+)\)$/.exec(query) ?? [];
      return { where: `${title}: $${name}`, expr, shows: [label] };
    });
  const drawn = panels.flatMap((panel) =>
    panel.targets.map(({ expr, legendFormat = '' }) => {
      return { where: `${title}: ${panel.title}`, expr, shows: found(legendFormat, /{{(\w+)}}/g) };
    }),
  );
  return [...variables, ...drawn];
}

/** The values of a scrape, by series. */
export function seriesIn(text: string): Map<string, number> {
  return new Map([...text.matchAll(/^([^#].*) (\S+)$/gm)].map(([, series = '', value]) => [series, Number(value)]));
}
