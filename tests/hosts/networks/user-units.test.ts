/** Under a real systemd, the firewall knows a guest with user networking by the control group of its unit. */
import t from 'tap';
import { until } from '../../e2e/until.ts';
import { Lab } from '../lab.ts';

const SLOW = { timeoutMs: 400_000 };

t.setTimeout(900_000);
const lab = await Lab.start({ hosts: 1 });
t.teardown(() => lab.destroy());
await lab.form();
const host = lab.host('n1');
const sh = (line: string) => host.must(['sh', '-ec', line], SLOW);
const address = await host.address();
await sh(`systemd-run --quiet busybox nc -ll -p 8099 -e echo answer; ssh-keygen -q -t ed25519 -N '' -f /srv/key`);

/** The addresses of the host at which its guest reaches the server. */
async function reached(): Promise<string[]> {
  const tries = ['10.0.2.2', address].map((to) => `nc -w 5 ${to} 8099 </dev/null | sed s/answer/${to}/`).join('; ');
  return (await sh(`n3xctl vm exec web -i /srv/key -- sh -c '${tries}'`)).trim().split('\n');
}

await t.test('the rules have the group of the unit before its guest runs', async (t) => {
  // Runs inside the unit, before the hypervisor. nft prints the path of a group only if that group exists.
  const look = `[Service]\nExecStartPre=+/bin/sh -c 'nft list ruleset >/srv/rules-at-start'\n`;
  await host.write({ 'etc/systemd/system/microvm@web.service.d/look.conf': look });
  await sh('systemctl daemon-reload');
  await sh('n3xctl vm create web --memory 256M --ssh-key /srv/key.pub --failover stay --ready-timeout 6m --wait');
  t.match(await sh('cat /srv/rules-at-start'), /microvm@web\.service" : goto/);
  t.same(await reached(), [address]);
});

await t.test('n3xd restores a removed table, also after its own restart', async (t) => {
  await host.daemon('stop');
  await sh('nft flush ruleset');
  await host.daemon('start');
  await until('the table is back', 120_000, async () => (await sh('nft list tables')).includes('n3x_user_'));
  t.same(await reached(), [address]);
});

await t.test('a guest with host access reaches the loopback', async (t) => {
  await sh('n3xctl vm update web --host-access');
  await until('the table is gone', 120_000, async () => !(await sh('nft list tables')).includes('n3x_user_'));
  t.same(await reached(), ['10.0.2.2', address]);
});
