/** The site that is built from the real manual, and from pages that try to break it. */
import { readFileSync } from 'node:fs';
import { posix } from 'node:path';
import t from 'tap';
import { createSearch, PAGES_FILE, type Page } from '../../packages/cli/src/sdk/manual/search.ts';
import { allFiles, read, withoutComments } from '../../tests/architecture/sources.ts';
import { render } from './markdown.ts';
import { siteOf } from './site.ts';

const site = siteOf((path) => readFileSync(new URL(`../../${path}`, import.meta.url)), '1.2.3');
const pages: Page[] = JSON.parse(String(site.get(PAGES_FILE.name)).slice(PAGES_FILE.prefix.length));
const page = (markdown: string) => render('docs/a/b.md', markdown, new Set(['docs/a/b.md', 'docs/c.md']));

t.test('the site has four parts, and every page but the internals once', async (t) => {
  t.same([...new Set(pages.map(({ part }) => part))], ['', 'Start', 'Guides', 'Concepts', 'Reference']);
  t.same(
    pages.flatMap(({ path }) => (path.startsWith('docs/') ? [path] : [])).sort(),
    allFiles().filter((path) => /^docs\/(?!internals\/).*\.md$/.test(path)),
  );
});

t.test('the manual has under 100,000 words, and each path under 3,000', async (t) => {
  const wordsOf = (path: string) => read(path).trim().split(/\s+/).length;
  const words = pages.reduce((sum, { path }) => sum + wordsOf(path), 0);
  t.ok(words < 100_000, `${words} words`);
  for (const path of ['docs/start/from-microvm-nix.md', 'docs/start/homelab.md']) t.ok(wordsOf(path) < 3_000, path);
});

t.test('no page but the contents links to the internals, which are not shipped', async (t) => {
  const linking = pages.filter(({ path }) => /\]\([^)]*(internals\/|CONTRIBUTING)/.test(read(path)));
  t.same(
    linking.map(({ path }) => path),
    ['docs/README.md'],
  );
});

t.test('each page is in the folder of its part', async (t) => {
  const isAstray = ({ path, part }: Page) => path.startsWith('docs/') && !path.startsWith(`docs/${part.toLowerCase()}`);
  t.same(
    pages.filter(isAstray).map(({ path }) => path),
    [],
  );
});

t.test('every link of the site leads to a file and an anchor of it', async (t) => {
  const broken = pages.flatMap(({ file }) =>
    [...String(site.get(file)).matchAll(/ (?:href|src)="(?!https?:|data:)([^"#]*)#?([^"]*)"/g)].flatMap(
      ([, link = '', anchor]) => {
        const target = link === '' ? file : posix.join(posix.dirname(file), link);
        const isFound = site.has(target) && (anchor === '' || String(site.get(target)).includes(` id="${anchor}"`));
        return isFound || /^manual\.(js|css)$/.test(target) ? [] : [`${file}: ${link}#${anchor}`];
      },
    ),
  );
  t.same(broken, []);
});

t.test('every page and anchor that a program, a Nix module or an alert names is in the manual', async (t) => {
  // Comments of Nix and shell may name the internals too.
  const textOf = (path: string) => withoutComments(read(path)).replace(/^ *#.*docs\/internals\/.*/gm, '');
  const named = allFiles()
    .filter((path) => /^(packages|nix)\/.*(?<!\.test)\.(ts|nix|sh|yml|json|service)$/.test(path))
    .flatMap((path) => [...textOf(path).matchAll(/(?<![\w/])(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g)]);
  const missing = named.filter(
    ([, path, anchor = '']) => !pages.find((one) => one.path === path)?.sections.some((one) => one.anchor === anchor),
  );
  t.ok(named.some(([text]) => text === 'docs/guides/alerts.md#n3xnoleader'));
  t.same(missing.map(String), []);
});

t.test('the search puts the right page first', async (t) => {
  const search = createSearch(pages);
  const wanted = {
    'restore a VM': 'docs/guides/backups.md',
    'how do I restore VMs?': 'docs/guides/backups.md',
    experimental: 'docs/start/status.md',
    'add a host': 'docs/guides/cluster.md',
    retry: 'docs/concepts/retries.md',
    'where a retry is timed': 'docs/concepts/retries.md',
    snapshot: 'docs/guides/snapshots.md',
    'where a snapshot is taken': 'docs/guides/snapshots.md',
    snapsh: 'docs/guides/snapshots.md',
    failover: 'docs/guides/failover.md',
    failvoer: 'docs/guides/failover.md',
    N3xHostDown: 'docs/guides/alerts.md',
  };
  t.same(Object.fromEntries(Object.keys(wanted).map((query) => [query, search(query)[0]?.page.path])), wanted);
  for (const query of ['', 'the', '(*', 'qqqqzzzz']) t.same(search(query), [], `nothing for "${query}"`);
});

t.test("a question in a Proxmox user's words finds its guide among the first three hits", async (t) => {
  const search = createSearch(pages);
  const wanted = {
    'how do I pass through a GPU': 'passthrough',
    'USB passthrough zigbee stick': 'passthrough',
    'set up high availability': 'failover',
    'live migration': 'migration',
    'open the noVNC console': 'image-vms',
    'access the web UI': 'web-ui',
    'floating virtual IP': 'cluster',
    'create a VM from a cloud image with cloud-init': 'image-vms',
    'install Windows from an ISO': 'image-vms',
    'make a template and clone it': 'vms',
    'resize a disk': 'volumes',
    'vzdump scheduled backup to NAS': 'backups',
    'restore a single file from backup': 'single-files',
    'ZFS replication to another node': 'replication',
    'add a node to the cluster': 'cluster',
    'put a node into maintenance mode': 'migration',
    'VLAN aware bridge': 'home-network',
    'firewall rules for a VM': 'networks',
    'run docker or LXC containers': 'containers',
    'two node cluster qdevice': 'cluster',
  };
  const missed = Object.entries(wanted).flatMap(([question, guide]) => {
    const hits = search(question)
      .slice(0, 3)
      .map(({ page }) => page.path);
    return hits.includes(`docs/guides/${guide}.md`) ? [] : [`${question}: ${hits.join(' ')}`];
  });
  t.same(missed, []);
});

t.test('text never becomes markup', async (t) => {
  const { body } = page(`# A <b>"title"

<script>alert(1)</script>

Use <NAME> and \`<i>\`. <code><img/src=x onerror=alert(1)// <!-- hidden -->

[a](javascript:alert(1)) [b](https://example.org/"onclick="x) ![" onload="x](p.png) ![c](https://example.org/c.png)

| <u> |
|---|
| <s> |

\`\`\`"><b>
</pre>
\`\`\`
`);
  const tags = new Set([...body.matchAll(/<(\w+)/g)].map(([, tag]) => tag));
  t.same([...tags], ['h1', 'a', 'p', 'code', 'img', 'div', 'table', 'thead', 'tr', 'th', 'td', 'pre']);
  t.same(body.match(/<img.*?>/g), ['<img src="p.png" alt="&quot; onload=&quot;x">']);
  t.notMatch(body, /javascript:|"onclick|hidden/);
  t.match(body, 'Use &lt;NAME&gt; and <code>&lt;i&gt;</code>');
});

t.test('links stay within the site, and equal headings get their own anchors', async (t) => {
  const { body, sections } = page('# T\n## `x`, y\n[c](../c.md#d) and [code](../../nix/a.nix)\n## `x`, y\n');
  t.match(body, '<a href="../c.html#d">c</a> and code (<code>nix/a.nix</code>)');
  t.match(sections, [{ anchor: /^$/ }, { anchor: /^x-y$/, links: ['docs/c.md#d'] }, { anchor: 'x-y-1' }]);
});

t.test('plain text fits a terminal, and keeps code as it is', async (t) => {
  const words = 'word '.repeat(15).trim();
  const long = 'x'.repeat(90);
  const table = '| a | b | c |\n|---|---|---|\n| `1` | 2 | |';
  t.equal(
    page(`# T\n1. ${words} and more\n   - ${long} y\n\n${table}\n\n\`\`\`\n${long}  z\n\`\`\`\n`).sections[0]?.text,
    `1. ${words}\n   and more\n   - ${long}\n     y\n\n\`1\`\n    b: 2\n\n    ${long}  z`,
  );
});
