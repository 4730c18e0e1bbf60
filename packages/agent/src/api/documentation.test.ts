import { readFile } from 'node:fs/promises';
import type { Route } from '@n3x/core/api/route';
import { ROUTES } from '@n3x/core/api/routes';
import { DEFAULT_TIMEOUT_MS, watchLineSchema } from '@n3x/core/api/schemas';
import t from 'tap';
import { TIMEOUT_MS_RANGE } from '../http/request-options.ts';
import { ROUTE_EXAMPLES } from './test-examples.ts';

const text = await readFile(new URL('../../../../docs/reference/api.md', import.meta.url), 'utf8');

const routes = new Map(Object.values<Route>(ROUTES).map((route) => [`${route.method} ${route.path}`, route]));

// openapi.test.ts checks that the OpenAPI document has every route, with its summary.
t.test('every route that the page names exists', async (t) => {
  const named = text.match(/(?<=`)(?:GET|POST|PUT|DELETE) \/[^`?\s]+/g) ?? [];
  t.ok(named.length > 0);
  t.same(
    named.filter((name) => !routes.has(name)),
    [],
  );
});

t.test('each example belongs to a route that accepts it', async (t) => {
  for (const [name, example] of Object.entries(ROUTE_EXAMPLES)) {
    const { query, body } = routes.get(name) ?? {};
    const parsed =
      typeof example === 'string'
        ? query?.safeParse(Object.fromEntries(new URLSearchParams(example)))
        : body?.safeParse(example);
    t.ok(parsed?.success, name);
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
