/** What n3xctl and n3xd load before they do anything. Schemas alone would double the time of a short command. */
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import t from 'tap';

const CLI = new URL('../../packages/cli/src/', import.meta.url);

/** Everything that is loaded with a module, without what it loads later, when it needs it. */
async function loadedWith(path: string): Promise<ReadonlyMap<string, string>> {
  const entry = fileURLToPath(new URL(path, CLI));
  const { metafile } = await build({
    entryPoints: [entry],
    bundle: true,
    splitting: true,
    outdir: 'unused',
    platform: 'node',
    format: 'esm',
    metafile: true,
    write: false,
    logLevel: 'silent',
  });
  const first = Object.keys(metafile.inputs).find((input) => entry.endsWith(input.replace(/^(\.\.\/)*/, '')));
  const from = new Map([[first ?? path, '']]);
  for (const input of from.keys()) {
    for (const { path: next, kind, external } of metafile.inputs[input]?.imports ?? []) {
      if (kind !== 'dynamic-import' && !input.endsWith('/text-width.cjs') && external !== true && !from.has(next))
        from.set(next, input);
    }
  }
  return from;
}

/** How a module came to be loaded, from itself to the program. */
function chain(from: ReadonlyMap<string, string>, input: string): string {
  const via = from.get(input) ?? '';
  return via === '' ? input : `${input}, imported by ${chain(from, via)}`;
}

/** The libraries for plumbing that few commands and few hosts use. */
const LATE_LIBRARY =
  /node_modules\/(@grpc|@opentelemetry|@peculiar|aws4|prom-client|protobufjs|reflect-metadata|tar-stream)\//;

const SHORT = [
  'main',
  'completion/complete',
  ...['general/version', 'vm/list', 'vm/show', 'vm/power', 'vm/create', 'host/list'].map((verb) => `commands/${verb}`),
];

for (const name of SHORT) {
  t.test(`${name} loads no schemas, no MessagePack, no tables of Unicode and no plumbing`, async (t) => {
    const from = await loadedWith(`${name}.ts`);
    t.ok(from.size > 1, 'it was followed');
    t.same(
      [...from.keys()]
        .filter(
          (input) => /\/(zod|msgpackr|string-width|@scure\/base)\/index\.js$/.test(input) || LATE_LIBRARY.test(input),
        )
        .map((input) => chain(from, input)),
      [],
    );
  });
}

for (const name of ['main', 'api/remote/listeners']) {
  t.test(`${name} of n3xd loads libraries for plumbing only when it uses them`, async (t) => {
    const from = await loadedWith(`../../agent/src/${name}.ts`);
    t.ok(from.size > 1, 'it was followed');
    t.same(
      [...from.keys()].filter((input) => LATE_LIBRARY.test(input)).map((input) => chain(from, input)),
      [],
    );
  });
}

t.test('n3xd loads the code for devices and for the web page only when it needs it', async (t) => {
  const from = await loadedWith('../../agent/src/daemon/daemon.ts');
  const later =
    /drivers\/devices\/(?!vm-devices)|packages\/serve\/(?!src\/(certificate|plain-address|tar))|api\/web-page|api\/remote\/listeners|boot\/plug/;
  t.ok(from.size > 1, 'it was followed');
  t.same(
    [...from.keys()].filter((input) => later.test(input)).map((input) => chain(from, input)),
    [],
  );
});
