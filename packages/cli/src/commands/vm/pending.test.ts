/** Pending changes in a terminal, against the real API and state machine. */
import { guarded } from '@n3x/agent/access/test-access';
import { settle, withData } from '@n3x/agent/access/test-data';
import t, { type Test } from 'tap';
import { runCli } from '../../testing/run-cli.ts';

async function setUp(t: Test) {
  const lab = await guarded(t);
  const data = withData(lab);
  data.vm('db');
  const ctl = (line: string) => runCli([...line.split(' '), '--socket', lab.one.socket]);
  return { lab, data, ctl, db: () => data.state.vm('db') };
}

t.test('changes wait, are listed, and can be dropped one by one', async (t) => {
  const { ctl, db } = await setUp(t);
  t.match(await ctl('vm update db --memory 2G --at-next-start'), {
    code: 0,
    stdout: /^vm db: update pending/,
    stderr: /the change of memory waits for the next start: `n3xctl vm restart db` applies it/,
  });
  await ctl('vm update db --add-net user --add-forward 443 --at-next-start');
  await ctl('vm update db --add-forward 80 --vcpu 2 --at-next-start');
  const { stdout } = await ctl('vm show db');
  for (const line of [/Pending:.*networks: adds user/, /ports: adds 443, adds 80/, /memory: \w+ -> 2G/])
    t.match(stdout, line);
  t.match((await ctl('events --kind vm --name db')).stdout, /has pending changes of networks, ports, vcpu, memory/);
  t.match((await ctl('export')).stdout, /memoryMib: 2048/);
  t.match(await ctl('vm revert db memry'), {
    code: 2,
    stderr: /the pending changes are networks, ports, vcpu, memory/,
  });
  t.match(await ctl('vm revert db forward memory'), { code: 0, stderr: /change of ports, memory of db is dropped/ });
  t.same(db()?.pending?.fields, ['source.interfaces', 'vcpu']);
  t.match((await ctl('vm revert db')).stdout, /^vm db: reverted/);
  t.match((await ctl('vm revert db')).stdout, /^vm db: unchanged/);
  t.same([db()?.pending, db()?.revision, db()?.restarts], [undefined, undefined, 0]);
});

t.test('a change has the name of its flag, and the list shows that it waits', async (t) => {
  const { ctl, lab } = await setUp(t);
  settle(lab.cluster);
  const { stderr } = await ctl('vm update db --disk-rate 10M --disk-cache writeback --at-next-start');
  const { stdout } = await ctl('vm show db');
  for (const name of ['disk-rate', 'disk-cache']) for (const text of [stderr, stdout]) t.match(text, name);
  t.match((await ctl('vm list')).stdout, /^db .*has pending changes$/m);
});

t.test('the restore of a snapshot names the verb that applies a change afterwards', async (t) => {
  const { ctl, data } = await setUp(t);
  data.snapshot('db', 'before');
  await ctl('vm update db --memory 2G --at-next-start');
  t.match(
    (await ctl('snapshot restore db before --no-wait')).stderr,
    /change of memory .*: `n3xctl vm restart db` applies it/,
  );
});

t.test('a plain update says that it restarts, and applies a pending value only if it names that', async (t) => {
  const { ctl, db } = await setUp(t);
  await ctl('vm update db --memory 2G --at-next-start');
  t.notMatch((await ctl('vm update db --add-label a=b')).stderr, /restarts/);
  t.equal(db()?.revision, undefined);
  t.match((await ctl('vm update db --memory 2G')).stderr, /rebuilds and restarts, because of memory/);
  t.same([db()?.spec.memoryMib, db()?.pending], [2048, undefined]);
  await ctl('vm update db --vcpu 2 --at-next-start');
  t.match((await ctl('vm restart db')).stderr, /db also gets its pending change of vcpu/);
});

t.test('a set and a rebuild cannot wait', async (t) => {
  const { ctl } = await setUp(t);
  await ctl('vm create farm --count 2 --no-ssh');
  t.match(await ctl('vm update farm --memory 2G --at-next-start'), { code: 2, stderr: /is for single VMs/ });
  t.match(await ctl('vm revert farm'), { code: 2, stderr: /only single VMs have pending changes/ });
  t.match(await ctl('vm update db --rebuild --at-next-start'), { code: 2, stderr: /--rebuild/ });
});

t.test('a stopped VM says what keeps its change from the start, and names a verb that works', async (t) => {
  const { lab, data, ctl } = await setUp(t);
  lab.must({ type: 'clusterSet', settings: { reserveStopped: false } });
  await ctl('vm update db --memory 6G --at-next-start');
  data.vm('big', ['data'], { memoryMib: 4096 });
  data.stop('db');
  t.match((await ctl('vm show db')).stdout, /not possible now: .*3.5G of memory free/);
  data.stop('big');
  t.match((await ctl('vm show db')).stdout, /apply with `n3xctl vm start db`/);
  t.match((await ctl('vm start db')).stderr, /db also gets its pending change of memory/);
});

t.test('a migration and a restore do not advise what would be refused, or would cancel them', async (t) => {
  const { data, ctl } = await setUp(t);
  data.vm('web', []);
  await ctl('vm update web --memory 2G --at-next-start');
  await ctl('vm migrate web --to n2 --no-wait');
  t.match(
    (await ctl('vm show web')).stdout,
    /^Busy: +it is about to move to n2: wait for that, or run `n3xctl vm migrate web --cancel`$/m,
  );
  t.match((await ctl('work list')).stdout, /vm\/web +moving +n1 .* to n2, offline/);
  for (const verb of ['revert', 'restart'])
    t.match(
      await ctl(`vm ${verb} web`),
      {
        code: 4,
        stderr: /^n3xctl: VM web is about to move to n2: wait for that, or run `n3xctl vm migrate web --cancel`[^`]*$/,
      },
      verb,
    );
  data.snapshot('db', 'before');
  await ctl('vm update db --memory 2G --at-next-start');
  t.match((await ctl('snapshot restore db before --yes --no-wait')).stderr, /`n3xctl vm restart db` applies it/);
});
