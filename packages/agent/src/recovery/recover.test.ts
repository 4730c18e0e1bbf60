import { spawn } from 'node:child_process';
import { cp, mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { ClusterState } from '@n3x/core/machine/state/state';
import { INDEX_GAP } from '@n3x/core/recovery/renew';
import t from 'tap';
import { openDataDirectory } from '../store/data-directory.ts';
import { readIdentity } from '../store/identity.ts';
import { runInspect } from './commands.ts';
import { forget } from './forget.ts';
import { compareReports, recover } from './recover.ts';
import { readReport, writeReport } from './report-file.ts';
import { openStoppedMember } from './stopped-host.ts';
import { labState, makeMember, OLD_ID, scratch, testConsole } from './test-member.ts';

const AGREED = { yes: true, clusterId: OLD_ID } as const;
const BASE = labState().state.index;

/** What a data directory holds now. */
async function inspect(dataDir: string) {
  const data = await openDataDirectory(dataDir, { n3xVersion: '0.1.0', onStored: () => undefined });
  const { stored, identity } = data;
  await data.close();
  return { stored, identity, state: ClusterState.fromRecords(stored.applied.index, stored.records) };
}

async function reportOf(dataDir: string, file: string): Promise<string> {
  await runInspect({ config: '', dataDir, output: file }, testConsole());
  return file;
}

t.test('the most advanced survivor continues with its whole log', async (t) => {
  const path = await scratch(t);
  const a = join(path, 'a');
  const b = join(path, 'b');
  await makeMember(a, 1, [1, 1, 2]);
  await makeMember(b, 2, [1, 1, 1, 1]);
  const before = await inspect(a);
  const console = testConsole();
  const clusterId = await recover(
    { dataDir: a, reports: [await reportOf(b, join(path, 'b.json'))], ...AGREED },
    console,
  );
  t.match(
    console.printed(),
    /n1 is the most up to date: its last entry is from term 2, the last entry of n2 from term 1\./,
  );
  t.match(
    console.printed(),
    /KEPT {3}Everything up to index \d+, which is known to be committed\.\n.*next 3 entries in the log of n1/,
  );
  t.match(console.printed(), /\(term 2\) {2}create VM late2\n/);
  t.match(console.printed(), /GONE {3}Entries \d+ to \d+ of n2 are dropped/);
  t.match(console.printed(), /LOST {3}Nothing that was acknowledged: the missing voters \(n3\) are 1 of 3/);
  const { stored, identity, state } = await inspect(a);
  t.equal(identity.peerId, before.identity.peerId);
  t.match(identity.cluster, { clusterId, hostId: 1, name: 'n1', peers: { length: 0 } });
  t.same(stored.hardState, { term: 3, vote: 0, commit: BASE + 3 + INDEX_GAP });
  t.same(stored.applied.confState.voters, [1]);
  t.same(
    [...state.vms()].map(({ name }) => name),
    ['db', 'late0', 'late1', 'late2', 'web'],
  );
  t.match(state.cluster, { id: clusterId, recoveries: [{ fromClusterId: OLD_ID, lastIndex: BASE + 3 }] });
  // The old data is still there, complete, and can be put back by hand.
  const kept = JSON.parse(await readFile(join(a, `identity-${OLD_ID.slice(0, 8)}.json`), 'utf8'));
  t.equal(kept.cluster.clusterId, OLD_ID);
  await writeFile(join(a, 'identity.json'), JSON.stringify(kept));
  t.equal((await inspect(a)).state.hash(), before.state.hash());
});

t.test('at a terminal, it asks for consent', async (t) => {
  const path = await scratch(t);
  await makeMember(join(path, 'a'), 1, []);
  for (const answer of ['', 'home\n', 'la\n']) {
    const console = testConsole(answer);
    await t.rejects(recover({ dataDir: join(path, 'a'), reports: [] }, console), {
      code: 'N3X_REFUSED',
      message: 'nothing was changed: that is not the name of the cluster',
    });
    t.match(console.printed(), /Make sure that n2, n3 are down/);
    t.match(console.printed(), /LOST {3}Possibly changes/);
  }
  t.equal((await inspect(join(path, 'a'))).identity.cluster?.clusterId, OLD_ID);
  await recover({ dataDir: join(path, 'a'), reports: [] }, testConsole('lab\n'));
  t.not((await inspect(join(path, 'a'))).identity.cluster?.clusterId, OLD_ID);
});

t.test('each refusal is one line and changes nothing', async (t) => {
  const path = await scratch(t);
  const a = join(path, 'a');
  const b = join(path, 'b');
  await makeMember(a, 1, [1]);
  await makeMember(b, 2, [1, 1]);
  const refused = async (run: Promise<unknown>, code: string, message: RegExp): Promise<void> => {
    await t.rejects(run, { code, message });
    t.equal((await readIdentity(join(a, 'identity.json')))?.cluster?.clusterId, OLD_ID);
  };
  const go = (dataDir: string, reports: string[], agreed: object = AGREED) =>
    recover({ dataDir, reports, ...agreed }, testConsole());
  const file = await reportOf(b, join(path, 'b.json'));
  t.equal((await stat(file)).mode & 0o777, 0o600);
  await refused(go(a, [file]), 'N3X_REFUSED', /host n2 is more up to date than this one/);
  await refused(go(a, [], {}), 'N3X_INVALID', /add --yes --cluster-id 01234567$/);
  await refused(go(a, [], { yes: true }), 'N3X_INVALID', /--cluster-id/);
  await refused(go(a, [], { yes: true, clusterId: '0123' }), 'N3X_INVALID', /this is cluster .* not 0123/);
  await refused(go(a, [], { yes: true, clusterId: 'f'.repeat(32) }), 'N3X_INVALID', /nothing was changed/);
  await refused(go(join(path, 'none'), []), 'N3X_CONFIG', /is not a data directory of n3xd/);
  t.notOk((await readdir(path)).includes('none'), 'looking makes nothing');
  await refused(go(a, [join(path, 'absent.json')]), 'N3X_INVALID', /cannot read .*absent.json/);
  await writeFile(join(path, 'no.json'), '{}');
  await refused(go(a, [join(path, 'no.json')]), 'N3X_INVALID', /no.json is not a report/);
  await writeFile(join(path, 'cut.json'), (await readFile(file, 'utf8')).slice(0, 100));
  await refused(go(a, [join(path, 'cut.json')]), 'N3X_INVALID', /cut.json is not a report: it is not valid JSON/);
  const report = await readReport(file);
  await writeFile(join(path, 'new.json'), JSON.stringify({ ...report, format: 2, more: 1 }));
  await refused(go(a, [join(path, 'new.json')]), 'N3X_VERSION', /written by a newer n3xd/);
  await writeReport(join(path, 'other.json'), { ...report, clusterId: 'cd'.repeat(16) });
  await refused(go(a, [join(path, 'other.json')]), 'N3X_CONFLICT', /two clusters/);

  const running = await openStoppedMember(a, 0);
  await refused(go(a, []), 'N3X_CONFIG', /n3xd is running on .* \(process \d+\): stop it first/);
  await running.data.close();

  const bare = join(path, 'bare');
  await (await openDataDirectory(bare, { n3xVersion: '0.1.0', onStored: () => undefined })).close();
  await refused(go(bare, []), 'N3X_NOT_INITIALISED', /nothing to recover/);
});

t.test('a second run makes no further cluster', async (t) => {
  const path = await scratch(t);
  const dataDir = join(path, 'a');
  await makeMember(dataDir, 1, [1]);
  const reports = [await reportOf(dataDir, join(path, 'a.json'))];
  const clusterId = await recover({ dataDir, reports, ...AGREED }, testConsole());
  const again = () => recover({ dataDir, reports, yes: true, clusterId }, testConsole());
  await t.rejects(again(), { code: 'N3X_REFUSED', message: /needs no further upgrade or recovery: start n3xd$/ });
  t.equal((await inspect(dataDir)).identity.cluster?.clusterId, clusterId);

  const { data, membership, replayed } = await openStoppedMember(dataDir, 0);
  const { index, term } = replayed.last;
  await data.store.writeNow({ entries: [{ type: 'normal', index: index + 1, term, data: new Uint8Array() }] });
  await data.close();
  const console = testConsole('\n');
  await t.rejects(recover({ dataDir, reports: [] }, console), { code: 'N3X_REFUSED' });
  t.match(console.printed(), /stop here and start n3xd\.\n.*Type the name/s, 'once n3xd has run, it warns and asks');

  const waiting = await openStoppedMember(dataDir, 0);
  await waiting.data.changeCluster(membership);
  await waiting.data.close();
  await t.rejects(again(), { code: 'N3X_REFUSED', message: /start n3xd, and run "n3xctl cluster join TOKEN"/ });
});

t.test('plan compares only reports; recover prefers the disk of this host to its report', async (t) => {
  const path = await scratch(t);
  const a = join(path, 'a');
  const b = join(path, 'b');
  await makeMember(a, 1, [1]);
  await makeMember(b, 2, [2]);
  const files = [await reportOf(a, join(path, 'a.json')), await reportOf(b, join(path, 'b.json'))];
  t.equal((await compareReports(files)).best.host.name, 'n2');
  t.equal((await compareReports([...files].reverse())).best.host.name, 'n2');
  await recover({ dataDir: b, reports: files, ...AGREED }, testConsole());
  t.not((await inspect(b)).identity.cluster?.clusterId, OLD_ID);
});

t.test('forgetting works on a database that cannot be read, and keeps it', async (t) => {
  const path = await scratch(t);
  const dataDir = join(path, 'a');
  await makeMember(dataDir, 1, [1]);
  const before = await readIdentity(join(dataDir, 'identity.json'));
  for (const name of await readdir(join(dataDir, 'db'))) {
    if (/\.(log|ldb)$/.test(name)) await writeFile(join(dataDir, 'db', name), 'damaged beyond all reading');
  }
  await t.rejects(openStoppedMember(dataDir, 0), { code: 'N3X_CORRUPT' });
  await writeFile(join(dataDir, 'FORMAT'), '5 n3x 0.1.0\n');
  await t.rejects(forget({ dataDir }, testConsole('n2\n')), { code: 'N3X_REFUSED' });
  t.equal(await forget({ dataDir }, testConsole('n1\n')), join(dataDir, 'db'));
  t.match(await readFile(join(dataDir, 'FORMAT'), 'utf8'), /^4 /, 'the previous release can restore a backup here');
  const { identity, stored } = await inspect(dataDir);
  t.equal(identity.cluster, undefined);
  t.equal(identity.peerId, before?.peerId, 'the key is the same, so it is the same host');
  t.equal(stored.records.size, 0);
  t.ok((await readdir(join(dataDir, 'db'))).length > 0);
  await writeFile(join(dataDir, 'FORMAT'), '5 n3x 0.1.0\n');
  await t.rejects(forget({ dataDir, ...AGREED }, testConsole()), { code: 'N3X_NOT_INITIALISED' });
  t.match(await readFile(join(dataDir, 'FORMAT'), 'utf8'), /^4 /, 'a second attempt completes an interrupted one');
});

t.test('forgetting is refused if n3xd was started during the question', async (t) => {
  const dataDir = join(await scratch(t), 'a');
  await makeMember(dataDir, 1, [1]);
  const stdin = Object.assign(new PassThrough(), { isTTY: true });
  const console = { ...testConsole(), stdin };
  const refused = t.rejects(forget({ dataDir }, console), { code: 'N3X_CONFIG', message: /n3xd is running/ });
  while (!console.printed().includes('Type the name')) await new Promise(setImmediate);
  const running = await openDataDirectory(dataDir, { n3xVersion: '0.1.0', onStored: () => undefined });
  stdin.end('n1\n');
  await refused;
  await running.close();
  t.equal((await inspect(dataDir)).identity.cluster?.clusterId, OLD_ID);
});

t.test('a kill at any step leaves the old state or the new one', async (t) => {
  const path = await scratch(t);
  const template = join(path, 'template');
  await makeMember(template, 1, [1, 2]);
  const before = await inspect(template);
  const child = join(import.meta.dirname, 'test-crash-child.ts');
  const ends = { old: 0, new: 0 };
  let steps = 0;
  /** One recovery that is killed before file operation `at`. Returns false when there were not as many. */
  const killed = async (at: number): Promise<boolean> => {
    const dataDir = join(path, `at${at}`);
    await mkdir(dataDir);
    await cp(template, dataDir, { recursive: true });
    const run = spawn(process.execPath, [child, dataDir, String(at)], { stdio: 'inherit' });
    const code = await new Promise<number | null>((resolve) => run.once('exit', resolve));
    const after = await inspect(dataDir);
    const isOld = after.identity.cluster?.clusterId === OLD_ID;
    if (isOld) {
      t.equal(after.state.hash(), before.state.hash(), `${at}: as it was`);
      t.equal(after.stored.entries.length, 2);
      await recover({ dataDir, reports: [], ...AGREED }, testConsole());
    } else {
      t.equal(after.state.cluster?.id, after.identity.cluster?.clusterId, `${at}: the new state`);
      t.equal(after.state.vmCount, before.state.vmCount + 2);
    }
    t.equal((await inspect(dataDir)).state.vmCount, before.state.vmCount + 2, 'the next recovery works');
    ends[isOld ? 'old' : 'new']++;
    steps = Math.max(steps, at);
    return code === null;
  };
  for (let at = 1; ; at += 4) {
    const rounds = await Promise.all([at, at + 1, at + 2, at + 3].map(killed));
    if (rounds.includes(false)) break;
    if (at > 200) throw new Error('no end');
  }
  t.ok(ends.old >= 4 && ends.new >= 2, JSON.stringify({ ...ends, steps }));
});
