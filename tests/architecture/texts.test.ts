/** What the repository says: paths it names exist, and it names nothing of any one machine. */
import { existsSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import t from 'tap';
import { allFiles, ROOT, read } from './sources.ts';

const texts = allFiles().filter((path) => path.endsWith('.md'));
const TOP = /^(packages|tests|scripts|docs|examples|nix|\.ci)\//;

t.test('every path that a text names exists', async (t) => {
  const missing = texts.flatMap((path) =>
    [...read(path).matchAll(/`([^`\s]+)`/g)].flatMap(([, name = '']) => {
      // Patterns and placeholders are no paths.
      if (!TOP.test(name) || /[*<>{}$]|\bX\b/.test(name)) return [];
      return existsSync(join(ROOT, name.replace(/[#:].*$/, ''))) ? [] : [`${path}: ${name}`];
    }),
  );
  t.same(missing, []);
});

t.test('every link within the repository leads somewhere', async (t) => {
  const broken = texts.flatMap((path) =>
    [...read(path).matchAll(/\]\(([^)\s]+)\)/g)].flatMap(([, target = '']) => {
      if (/^(https?:|mailto:|#)/.test(target)) return [];
      return existsSync(join(ROOT, dirname(path), target.replace(/#.*$/, ''))) ? [] : [`${path}: ${target}`];
    }),
  );
  t.same(broken, []);
});

/** What links to a Markdown file can name: its headings, as GitHub turns them into anchors, and its own anchors. */
function anchorsOf(path: string): Set<string> {
  const prose = read(path).replace(/^```[\s\S]*?^```/gm, '');
  const headings = [...prose.matchAll(/^#+ (.+)$/gm)].map(([, heading = '']) => heading.replace(/\]\(.*?\)/g, ''));
  const slugs = headings.map((heading) =>
    heading
      .toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-'),
  );
  return new Set([...slugs, ...[...prose.matchAll(/<a id="([^"]+)">/g)].map(([, id = '']) => id)]);
}

t.test('every link to a heading finds it', async (t) => {
  const broken = texts.flatMap((path) =>
    [...read(path).matchAll(/\]\(([^)\s:#]*)#([^)\s]+)\)/g)].flatMap(([, file = '', anchor = '']) => {
      const target = file === '' ? path : join(dirname(path), file);
      if (!target.endsWith('.md') || !existsSync(join(ROOT, target))) return [];
      return anchorsOf(target).has(anchor) ? [] : [`${path}: ${file}#${anchor}`];
    }),
  );
  t.same(broken, []);
});

t.test('every page of the manual and of the internals is in its table of contents exactly once', async (t) => {
  const listedIn = (folder: string) =>
    [...read(`${folder}/README.md`).matchAll(/\]\(([^)#]+)/g)].map(([, link = '']) => join(folder, link));
  const listed = ['docs', 'docs/internals'].flatMap(listedIn);
  // The decisions have a list of their own, which is tested below.
  const pages = texts.filter((path) => /^docs\/(?!README\.md|internals\/decisions\/(?!README\.md))/.test(path));
  t.same(listed.filter((path) => path.startsWith('docs/')).sort(), pages);
});

t.test('every module of every package is on the map', async (t) => {
  const map = read('docs/internals/architecture.md');
  const modules = new Set(allFiles().flatMap((path) => /^packages\/[^/]+\/src\/[^/]+(?=\/)/.exec(path)?.[0] ?? []));
  const left = [...modules].filter((module) => !map.includes(`${module}/`)).sort();
  t.same(left, [], 'docs/internals/architecture.md says what each module is');
});

t.test('every option of the NixOS module is described', async (t) => {
  const options = [...read('nix/module.nix').matchAll(/^( +)([\w.]+) = mk(?:Enable)?Option\b/gm)];
  // Deeper ones are within `settings`.
  const names = options.map(([, indent = '', name = '']) => (indent.length > 4 ? `settings.${name}` : name));
  for (const part of ['qemu', 'netboot', 'k3s', 'hooks']) {
    for (const [, name] of read(`nix/${part}.nix`).matchAll(/(\w+) = (?:(?:lib\.)?mk(?:Enable)?Option|hook )/g))
      names.push(`${part}.${name}`);
  }
  names.push(...(read('nix/adopted-vms.nix').match(/\w+(?= = lib\.mkOption)/g) ?? []));
  // Users do not set the internal one.
  names.push(...(read('nix/deploy.nix').match(/\b(?!deployedVms)\w+(?= = lib\.mk(?:Enable)?Option)/g) ?? []));
  const described = [...read('docs/reference/nixos-module.md').matchAll(/^\| `services\.n3x\.([\w.]+)` \|/gm)].map(
    ([, name]) => name,
  );
  t.ok(names.length > 5);
  t.same(described.sort(), names.sort());
});

t.test('every decision says what was decided and why, and is listed', async (t) => {
  const decisions = texts.filter((path) => path.startsWith('docs/internals/decisions/') && !path.endsWith('README.md'));
  const list = read('docs/internals/decisions/README.md');
  t.ok(decisions.length > 0);
  for (const path of decisions) {
    t.match(read(path), /^(## |\*\*)Decision/m, `${path}: the decision`);
    t.match(read(path), /^## (Alternatives|Why)/m, `${path}: its reasons`);
    const title = /^# (.+)/.exec(read(path))?.[1];
    t.ok(list.includes(`[${title}](${basename(path)})`), `${path} is in the list, with its title`);
  }
});

t.test('the lockfile names packages, not places to fetch them from', async (t) => {
  t.notMatch(read('pnpm-lock.yaml'), /https?:\/\/|tarball:/);
});

t.test('nothing names one machine or one workplace', async (t) => {
  // Spelt so that this file does not name them either.
  const paths = new RegExp(['/(ho', 'me|ro', 'ot|wo', 'rk)/[a-z.]'].join(''));
  const found = allFiles()
    .filter((path) => /\.(md|ts|mjs|nix|sh|json|ya?ml|toml)$|^\.ci\//.test(path))
    .flatMap((path) =>
      read(path)
        .split('\n')
        .flatMap((line, index) => (paths.test(line) ? [`${path}:${index + 1}: ${line.trim()}`] : [])),
    );
  t.same(found, []);
});
