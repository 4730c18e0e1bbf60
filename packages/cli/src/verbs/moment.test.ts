/** Flags and words that n3xctl checks against n3xd's real API server. */
import { guarded } from '@n3x/agent/access/test-access';
import t from 'tap';
import { runCli } from '../testing/run-cli.ts';
import { localSsh } from '../testing/ssh.ts';

t.test('--at, --project and typos', async (t) => {
  const { cluster, one, vm } = await guarded(t);
  const env = { XDG_CONFIG_HOME: one.directory, PATH: localSsh(one.directory).path };
  const ctl = (line: string) => runCli(line.split(' '), { env });
  const local = (line: string) => ctl(`--socket ${one.socket} ${line}`);
  vm('old');
  const at = cluster.state?.index;
  for (const name of ['new', 'shop.web']) vm(name);
  t.same(await local(`vm list -q --at ${at}.0`), { code: 0, stdout: 'old\n', stderr: '' });
  t.equal((await local('host list -q --at 1')).stdout, 'n1\n');
  t.match(await local('vm list --at 10m'), { stdout: /^$/, stderr: /remembers states only since/ });
  for (const when of ['soon', '2999-01-01']) t.match(await local(`vm list --at ${when}`), { code: 2, stderr: /--at/ });
  t.equal((await local('events -q --project shop')).stdout, 'project/shop\nvm/shop.web\n');
  t.match(await local('audit verfy'), { code: 2, stderr: /did you mean verify/ });
  await ctl(`context create lab ssh://n1${one.socket}`);
  t.match(await ctl('context set --project shpo'), { code: 3, stderr: /did you mean shop/ });
  await one.host.server?.close();
  t.match(await ctl('context set --project shop'), { code: 0, stderr: /could not check/ });
});
