/** Flakes are evaluated without root (`nix.user`), on a host with n3xd's unit and the daemon of Nix. */
import t from 'tap';
import { until } from '../e2e/until.ts';
import { Lab } from './lab.ts';

const SECRET = 'readable by root only';
const GUEST = '/opt/n3x/lib/n3x/examples/tiny-guest';
const WAIT_MS = 400_000;

const lab = await Lab.start({ hosts: 1, configuration: '[overcommit]\nvcpu = 8' });
t.teardown(() => lab.destroy());
await lab.form();
const n1 = lab.host('n1');

/** Creates a VM from a flake. Gives all that n3xctl says. */
async function create(name: string, flake: string): Promise<{ code: number | null; said: string }> {
  const args = ['vm', 'create', name, '--flake', `${flake}#hello`, '--wait', '--timeout', '300s'];
  const { code, stdout, stderr } = await n1.ctl(args, { timeoutMs: WAIT_MS });
  return { code, said: stdout + stderr };
}

/** Whether the secret is in the Nix store, where everyone can read it. */
async function isInStore(): Promise<boolean> {
  return (await n1.run(['sh', '-c', 'grep -qsrF "$1" /nix/store/*-source', 'sh', SECRET])).code === 0;
}

await t.test('a flake cannot copy what only root can read into the store', async (t) => {
  const script = `install -d -m 700 /srv/secret && echo "$1" >/srv/secret/key && cp -r ${GUEST} /srv/spy &&
    sed -i 's|outputs = _:|inputs.secret = { url = "path:/srv/secret"; flake = false; }; outputs = _:|' /srv/spy/flake.nix`;
  await n1.must(['sh', '-c', script, 'sh', SECRET]);
  const refused = await create('spy', 'path:/srv/spy');
  t.not(refused.code, 0);
  t.match(refused.said, /\/srv\/secret.*Permission denied.*as the user n3x-nix/);
  t.notOk(await isInStore());

  // What root would have done.
  await n1.must(['sed', '-i', 's/^user = .*/user = "root"/', '/etc/n3x/n3xd.toml']);
  await n1.must(['systemctl', 'reload', 'n3xd.service']);
  const built = await create('spy-of-root', 'path:/srv/spy');
  t.equal(built.code, 0, built.said);
  t.ok(await isInStore(), 'the user makes the difference');
  // It has a port of the host that the next one needs.
  await n1.must(['n3xctl', 'vm', 'delete', 'spy-of-root', '--yes', '--wait'], { timeoutMs: WAIT_MS });
  await n1.must(['sed', '-i', 's/^user = .*/user = "n3x-nix"/', '/etc/n3x/n3xd.toml']);
  await n1.must(['systemctl', 'reload', 'n3xd.service']);
});

await t.test("a flake in root's Git repository is built", async (t) => {
  const git = 'git -c user.name=root -c user.email=root@n1';
  await n1.must([
    'sh',
    '-c',
    `cp -r ${GUEST} /srv/repo && cd /srv/repo && git init -q && git add . && ${git} commit -qm all`,
  ]);
  const built = await create('from-git', 'git+file:///srv/repo');
  t.equal(built.code, 0, built.said);
});

await t.test('the user has its own password for a private source, and does not own the written flake', async (t) => {
  const server = `require('http').createServer(({ headers }, answer) => {
    if (headers.authorization === 'Basic ' + btoa('n3x:word')) require('fs').createReadStream('/srv/guest.tar.gz').pipe(answer);
    else answer.writeHead(401).end();
  }).listen(8000, '127.0.0.1')`;
  await n1.must(['tar', '-C', '/opt/n3x/lib/n3x/examples', '-czf', '/srv/guest.tar.gz', 'tiny-guest']);
  await n1.must(['systemd-run', '--quiet', '--unit=web-server', '/opt/n3x/lib/node', '-e', server]);
  const guest = 'http://127.0.0.1:8000/guest.tar.gz';
  const args = ['vm', 'create', 'locked', '--memory', '160M', '--net', 'user', '--nixpkgs', guest, '--microvm', guest];
  const wait = ['--wait', '--timeout', '300s'];
  const refused = await n1.ctl([...args, ...wait], { timeoutMs: WAIT_MS });
  t.match(refused.stderr, /401.*as the user n3x-nix/);

  const home = '/var/lib/n3x-nix';
  const credentials = `install -d -o n3x-nix ${home}/.config/nix && echo 'netrc-file = ${home}/netrc' >${home}/.config/nix/nix.conf
    echo 'machine 127.0.0.1 login n3x password word' >${home}/netrc && chown n3x-nix ${home}/netrc && chmod 600 ${home}/netrc`;
  await n1.must(['sh', '-c', credentials]);
  // Its state still shows the last failure for a moment, so --wait would end immediately.
  await n1.must(['n3xctl', 'vm', 'restart', 'locked']);
  await until('the VM runs', WAIT_MS, async () => {
    const { status } = JSON.parse(await n1.must(['n3xctl', 'vm', 'show', 'locked', '-o', 'json']));
    return status.phase === 'running';
  });
  const definition = '/var/lib/microvms/locked/definition';
  const owners = await n1.must(['stat', '-c', '%U', definition, `${definition}/flake.nix`]);
  t.equal(owners, 'root\nroot\n', 'neither the user of Nix nor the user of the VM can change its flake');
});
