/** The commands of the manual make a host of a Debian, exactly as they are written. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { pack } from '../packaging/npm-package.ts';
import { CHECKOUT, PACKAGE } from './host-root.ts';
import { Lab } from './lab.ts';

const SLOW = { timeoutMs: 400_000 };
/** Takes away what the lab has set up for n3x. The host cannot write to this machine's `/usr`, so it gets a `/usr/local`. */
const AS_NEW = `
  systemctl disable --now n3xd.service
  rm -rf /etc/systemd/system/n3x* /etc/systemd/system/microvm* /etc/n3x /var/lib/n3x* /var/lib/microvms /run/n3x /opt/*/bin
  userdel microvm
  userdel n3x-nix
  systemctl daemon-reload
  mount -t tmpfs local /usr/local
  mkdir /usr/local/bin
  ln -s ${PACKAGE}/lib/node /usr/local/bin/node`;

const page = await readFile(join(CHECKOUT, 'docs/guides/service.md'), 'utf8');
const [, recipe] = /## The systemd service\n.*?```sh\n(.*?)```/s.exec(page) ?? [];

t.test('the recipe works, and so does a guest', async (t) => {
  const lab = await Lab.start({ hosts: 1 });
  t.teardown(() => lab.destroy());
  const host = lab.host('n1');
  const shell = (script: string) => host.run(['sh', '-ec', `cd /root\n${script}`], SLOW);
  await pack(join(lab.place.directory, 'n1/root'));
  await host.answers();
  await host.must(['sh', '-ec', AS_NEW], SLOW);

  const installed = await shell(recipe ?? 'false');
  const journal = await host.must(['journalctl', '--unit', 'n3xd', '--lines', '20', '--output', 'cat']);
  t.equal(installed.code, 0, 'the recipe succeeds', { output: `${installed.stdout}${installed.stderr}`, journal });
  t.notMatch(installed.stderr, /warn/i);
  const unit = await host.unit('n3xd.service', ['ActiveState', 'UnitFileState']);
  t.same(unit, { ActiveState: 'active', UnitFileState: 'enabled' });

  await host.must(['n3xctl', 'cluster', 'init', '--timeout', '120s'], SLOW);
  const flake = `path:${PACKAGE}/lib/n3x/examples/tiny-guest#hello`;
  await host.must(['n3xctl', 'vm', 'create', 'hello', '--flake', flake, '--wait', '--timeout', '400s'], SLOW);
  await host.must(['n3xctl', 'volume', 'create', 'spare:16M', '--host', 'n1'], SLOW);
  await host.must(['n3xctl', 'snapshot', 'create', 'spare', 'first'], SLOW);
  const guest = () => host.must(['pgrep', '-f', '^[^ ]*qemu-system']);
  const before = await guest();
  const upgraded = await shell(`${recipe}systemctl daemon-reload && systemctl restart n3xd`);
  t.equal(upgraded.code, 0, `${upgraded.stdout}${upgraded.stderr}`);
  t.equal(await guest(), before, 'the guest runs on when the recipe is repeated for an upgrade');
});
