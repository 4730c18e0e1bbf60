/** Channels, warnings and copies against the real API and state machine. The test plays the leader and the hosts. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { guarded } from '@n3x/agent/access/test-access';
import { withData } from '@n3x/agent/access/test-data';
import t, { type Test } from 'tap';
import { runCli } from '../../testing/run-cli.ts';

const URL = 'https://hooks.example.org/hush-hush';
const HOUR_MS = 3_600_000;

async function setUp(t: Test) {
  const lab = await guarded(t);
  const urlFile = join(lab.one.directory, 'url');
  await writeFile(urlFile, URL);
  const ctl = (line: string) => runCli([...line.split(' '), '--socket', lab.one.socket]);
  return { lab, urlFile, ctl };
}

t.test('wrong input gets one line without the URL, and changes nothing', async (t) => {
  const { lab, urlFile, ctl } = await setUp(t);
  const { index } = lab.cluster.state ?? {};
  const cases = [
    [`add ops ${URL}`, /name the channel and its type/],
    [`add ops webhook ${URL}`, /name the channel and its type/],
    [`add ${URL} webhook`, /the name of the channel is wrong/],
    [`add ops webhook --url-file ${URL}`, /--url-file: a file on the hosts is an absolute path/],
    ['add ops ntfy', /type ntfy needs --url-file/],
    [`add ops ntfy --url-file ${urlFile} --to root`, /type ntfy takes no --to/],
    [`add ops ntfy --url-file ${urlFile} --after 2h`, /--after: the longest time is 1h/],
    [`add ops ntfy --url-file ${urlFile}.none`, /on host n1, the file \S+ does not exist/],
    ['add ops mail --to=-oQ/tmp', /--to: an address is like/],
    ['add ops mail --to root\nBcc:x', /--to: an address is like/],
  ] as const;
  for (const [line, wanted] of cases) {
    const { code, stderr } = await ctl(`notify ${line}`);
    t.match(stderr, wanted, line);
    t.notMatch(stderr, 'hush');
    t.not(code, 0);
  }
  const refused = await lab.root('PUT', '/v1/channels/ops', { settings: { type: URL, urlFile: URL } });
  t.equal(refused.status, 400);
  t.notMatch(JSON.stringify(refused.json), 'hush');
  t.equal(lab.cluster.state?.index, index);
  for (const verb of ['test', 'delete']) {
    t.match((await ctl(`notify ${verb} ops`)).stderr, /channel ops does not exist: `n3xctl notify list`/);
  }
});

t.test('a channel is created, fails its test, is shown, passes and is deleted', async (t) => {
  const { lab, urlFile, ctl } = await setUp(t);
  const create = `notify create ops webhook --url-file ${urlFile}`;
  t.equal((await ctl(create)).stdout, 'channel ops: created\n');
  t.equal((await ctl(create)).stdout, 'channel ops: unchanged\n');
  t.match((await ctl(`${create} --after 5m`)).stderr, /exists with other settings/);
  const tested = (failure?: string) => {
    lab.one.host.afterCommand = (index) => {
      lab.one.host.afterCommand = null;
      const after = lab.cluster.state?.table('channel').get('ops')?.last?.index ?? 0;
      lab.must({ type: 'channelSend', name: 'ops', hostId: 2, after });
      lab.must({ type: 'channelSent', name: 'ops', hostId: 2, index: index + 1, ...(failure && { failure }) });
      return index;
    };
    return ctl('notify test ops');
  };
  const line = 'n2 could not send: no answer within 15 s';
  const failed = await tested('no answer within 15 s');
  t.match(failed.stderr, new RegExp(`^[^\n]*channel ops: ${line}[^\n]*\n$`));
  t.not(failed.code, 0);
  t.match((await ctl('notify list')).stdout, new RegExp(`\nops +webhook +\\S+ +1m +0 +0 +failed \\d+s ago: ${line}\n`));
  t.match((await ctl('cluster status')).stdout, new RegExp(`\nWarning: +ChannelFailing of channel ops: ${line}\n`));
  t.match(await tested(), { code: 0, stdout: 'channel ops: n2 has delivered the test message\n' });
  t.notMatch((await ctl('cluster status')).stdout, 'Warning');
  t.notMatch(JSON.stringify([lab.one.host.commands, lab.cluster.history]), 'hush');
  t.equal((await ctl('notify rm ops')).stdout, 'channel ops: deleted\n');
});

t.test('every list says the same about an overdue backup, and only to those who see the VM', async (t) => {
  const { lab, ctl } = await setUp(t);
  const data = withData(lab);
  t.notMatch((await ctl('vm list')).stdout, 'BACKUP');
  lab.cluster.nowMs = () => Date.now() - 31 * HOUR_MS;
  data.vm('shop.db');
  const { hostId, ...which } = data.placed('shop.db');
  const status = { phase: 'running', reason: '', message: '', sinceMs: 0 } as const;
  const reports = [{ ...which, status: { ...status, observedGeneration: 1, observedRestarts: 0 } }];
  lab.must({ type: 'vmReport', hostId, reports });
  data.snapshot('shop.db', 'before');
  lab.must({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  const settings = { target: 'vault', select: {}, at: ['02:30'], timeZone: 'UTC', keep: { days: 7 } };
  lab.must({ type: 'backupScheduleAdd', name: 'shop.nightly', settings });
  const why = 'schedule shop.nightly has made no good backup for more';
  t.match(
    (await ctl('vm list -A')).stdout,
    new RegExp(`BACKUP +SNAPSHOT +REASON\n.* none,late +31h +BackupOverdue: ${why}`),
  );
  const shown = (await ctl('vm show shop.db')).stdout;
  t.match(
    shown,
    new RegExp(`\nCopies: +backup none,late; snapshot 31h \\(no schedule\\)\nWarning: +BackupOverdue: ${why}`),
  );
  t.match((await ctl('cluster status')).stdout, new RegExp(`\nWarning: +BackupOverdue of vm shop.db: ${why}`));
  t.match((await ctl('backup job list -A')).stderr, `note: BackupOverdue of vm shop.db: ${why}`);
  t.equal((await ctl('backup job list')).stderr, '', 'not in another project');
  lab.must({ type: 'hostReachable', hostId: 2, reachable: false });
  const keys = async (project: string) => {
    const answer = await lab.user(project, { role: 'viewer', project }).ask('GET', '/v1/warnings');
    return JSON.stringify(answer.json).match(/(?<="key":")[^"]+/g);
  };
  t.same([await keys('shop'), await keys('blog')], [['vm/shop.db/backup'], null]);
});
