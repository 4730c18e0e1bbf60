/** The sandbox of qemu-img holds, and ends with n3xd: inside n3xd's unit, and as it runs on this machine. */
import { spawn } from 'node:child_process';
import { mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { scratch } from '../../packages/agent/src/base/test-scratch.ts';
import { SEALED } from '../../packages/agent/src/drivers/storage/images/intake/test-images.ts';
import { Ended, until } from '../e2e/until.ts';
import { CHECKOUT, PACKAGE } from './host-root.ts';
import { Lab } from './lab.ts';
import { run } from './run-command.ts';

const DAEMON = 'packages/agent/src/drivers/storage/images/intake/test-daemon.ts';
const WAIT_MS = 200_000;
/** Characters that mean something to systemd, a shell or QEMU. */
const FOLDER = 'a $$b %n:c';

interface Daemon {
  report(): Promise<string>;
  signal(name: 'SIGHUP' | 'SIGKILL'): unknown;
  /** Its last words, once it has ended. */
  end(): Promise<string | undefined>;
}

async function sleeps(seconds: number): Promise<boolean> {
  return (await run(['pgrep', '-f', `^[^ ]*busybox sleep ${seconds}.${process.pid}$`])).code === 0;
}

async function check(t: Test, daemon: Daemon): Promise<void> {
  await until('a program waits in the sandbox', WAIT_MS, async () => {
    const words = await daemon.end();
    if (words !== undefined) throw new Ended(words);
    return await sleeps(600);
  });
  t.same(JSON.parse(await daemon.report()), { sandbox: SEALED, format: 'qcow2' });
  await daemon.signal('SIGHUP');
  await until('the next program waits', WAIT_MS, () => sleeps(601));
  t.notOk(await sleeps(600), 'a cancelled program has ended');
  await daemon.signal('SIGKILL');
  await t.resolves(until('the program ends with the daemon', WAIT_MS, async () => !(await sleeps(601))));
}

t.test('on this machine', async (t) => {
  const directory = join(await scratch(t), FOLDER);
  await mkdir(directory);
  const args = [join(CHECKOUT, DAEMON), directory, `${process.pid}`];
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'ignore', 'inherit'] });
  t.teardown(() => void child.kill('SIGKILL'));
  await check(t, {
    report: () => readFile(join(directory, 'report'), 'utf8'),
    signal: (name) => child.kill(name),
    end: async () => (child.exitCode === null ? undefined : `exit code ${child.exitCode}`),
  });
});

t.test('in the unit of n3xd', async (t) => {
  const lab = await Lab.start({ hosts: 1 });
  t.teardown(() => lab.destroy());
  const host = lab.host('n1');
  const directory = `/var/lib/n3x/${FOLDER}`;
  await host.daemon('stop');
  await host.must(['mkdir', '-p', directory, '/etc/systemd/system/n3xd.service.d']);
  await host.write({
    'etc/trial.sh': `exec ${PACKAGE}/lib/node ${PACKAGE}/lib/n3x/${DAEMON} '${directory}' ${process.pid}\n`,
    'etc/systemd/system/n3xd.service.d/trial.conf':
      '[Service]\nType=exec\nRestart=no\nWatchdogSec=0\nExecStart=\nExecStart=/bin/sh /etc/trial.sh\n',
  });
  await host.reloadUnits();
  await host.must(['systemctl', 'start', 'n3xd']);
  t.same(await host.unit('n3xd.service', ['RestrictNamespaces']), { RestrictNamespaces: 'yes' });
  await check(t, {
    report: () => host.must(['cat', `${directory}/report`]),
    signal: async (name) => host.must(['kill', `-${name}`, `${await host.daemonPid()}`]),
    end: async () => ((await host.daemonPid()) > 0 ? undefined : host.must(['journalctl', '-n40', '-u', 'n3xd'])),
  });
  const units = () => host.must(['systemctl', 'list-units', '--all', '--no-legend', 'n3x-convert-*']);
  await t.resolves(until('no unit is left', WAIT_MS, async () => (await units()).trim() === ''));
});
