import { readFile } from 'node:fs/promises';
import type { Route } from '@n3x/core/api/route';
import { ROUTES } from '@n3x/core/api/routes';
import { DEFAULT_TIMEOUT_MS, watchLineSchema } from '@n3x/core/api/schemas';
import t from 'tap';
import { TIMEOUT_MS_RANGE } from '../http/request-options.ts';

const text = await readFile(new URL('../../../../docs/reference/api.md', import.meta.url), 'utf8');

t.test('every route is described, and no other', async (t) => {
  const described = [...text.matchAll(/^\| `((?:GET|POST|PUT|DELETE) \/\S+)` \|/gm)].map((match) => match[1]);
  t.same(
    described.sort(),
    Object.values(ROUTES)
      .map((route) => `${route.method} ${route.path}`)
      .sort(),
  );
});

t.test('each route is described as in the table of routes, with an example that it accepts', async (t) => {
  const rows = [...text.matchAll(/^\| `(\S+ \/\S+)` \| (.+?) \|(?: `(.+)`)? \|$/gm)];
  const examples = new Map(rows.map(([, route = '', summary, example]) => [route, { summary, example }]));
  for (const { method, path, summary, query, body } of Object.values<Route>(ROUTES)) {
    const route = `${method} ${path}`;
    const described = examples.get(route);
    t.equal(described?.summary, summary, route);
    const example = described?.example;
    if (example === undefined) continue;
    const parsed = example.startsWith('?')
      ? query?.safeParse(Object.fromEntries(new URLSearchParams(example)))
      : body?.safeParse(JSON.parse(example));
    t.ok(parsed?.success, `${route}: ${example}`);
  }
});

t.test('numbers and lines match the code', async (t) => {
  t.ok(text.includes(`${TIMEOUT_MS_RANGE[0]} to ${TIMEOUT_MS_RANGE[1]}, by default ${DEFAULT_TIMEOUT_MS}`));
  const lines = [...text.matchAll(/^\{"type".*\}$/gm)].map((match) => match[0]);
  t.equal(lines.length, 4);
  const kinds = watchLineSchema.options.flatMap((line) =>
    'kind' in line.shape ? [line.shape.kind.options.join()] : [],
  );
  for (const list of kinds) t.equal(text.split(`(\`${list}\`)`).length, 2, 'the kinds of a watch, once');
  const sentences = text.split(/(?<=[.;])\s+/).filter((sentence) => sentence.length > 30);
  t.equal(new Set(sentences).size, sentences.length, 'nothing is said twice');
  for (const line of lines) t.ok(watchLineSchema.safeParse(JSON.parse(line)).success, line);
});
