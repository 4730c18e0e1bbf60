/** Compares the table of activities with the one in the manual. N3X_REWRITE=1 rewrites that. */
import { readFile, writeFile } from 'node:fs/promises';
import { ACTIVITIES } from '@n3x/core/machine/activity/activities';
import { ACTIVITY_KINDS, type ActivityKind, type Request, TABLE } from '@n3x/core/machine/activity/table';
import t from 'tap';

const PAGE = new URL('../../docs/reference/activities.md', import.meta.url);

/** How the page names each request. Null: the row of another request, or the text of the page, covers it. */
const NAMES: { readonly [R in Request]: string | null } = {
  start: 'start',
  stop: 'stop',
  restart: 'restart',
  deletion: 'delete',
  protection: 'protect',
  update: 'update',
  rename: 'rename',
  release: 'release',
  handBack: null,
  transfer: 'adopt volumes',
  migration: 'migrate',
  liveMigration: 'migrate live',
  stream: null,
  preemption: null,
  snapshot: 'snapshot',
  stoppedSnapshot: null,
  clone: null,
  backup: null,
  dueBackup: null,
  backupRenewal: null,
  restore: 'restore a backup',
  quiet: 'attach',
  detachment: 'detach',
  rollback: 'restore a snapshot',
  resolution: null,
  hotplug: 'hot-plug',
  poolMove: 'change pool',
  growth: 'grow',
  peerChange: 'replace peer',
};

function refusedDuring(kind: ActivityKind): string {
  const position = ACTIVITY_KINDS.indexOf(kind);
  const isOpen = (request: Request) => TABLE[request][position] === 'goesOn';
  const named = (Object.keys(TABLE) as Request[]).filter((request) => NAMES[request] !== null);
  // A VM that cannot migrate at all cannot migrate live.
  const listed = named.filter((request) => request !== 'liveMigration' || isOpen('migration'));
  const refused = listed.filter((request) => !isOpen(request));
  const nameOf = (request: Request) => `${NAMES[request]}${TABLE[request][position] === 'ownRule' ? '†' : ''}`;
  if (refused.length <= listed.length / 2) return refused.map(nameOf).join(', ');
  const others = listed.filter((request) => isOpen(request) || TABLE[request][position] === 'ownRule');
  return `**all but** ${others.map(nameOf).join(', ')}`;
}

t.test('the table in the manual is the one in the code', async (t) => {
  const head = '| `kind` | the VM | refused meanwhile |';
  const rows = ACTIVITY_KINDS.map((kind) => `| \`${kind}\` | ${ACTIVITIES[kind].doing} | ${refusedDuring(kind)} |`);
  const page = await readFile(PAGE, 'utf8');
  const expected = page.replace(/^\| `kind` \|.*\n(?:\|.*\n)*/m, `${[head, '|---|---|---|', ...rows].join('\n')}\n`);
  t.ok(expected.includes(head), 'the page has the table');
  if (process.env['N3X_REWRITE'] === '1') await writeFile(PAGE, expected);
  else t.equal(page, expected);
});
