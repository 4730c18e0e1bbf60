/** The secrets of n1 reach its guests across switches, moves, a failover and a reboot. The other hosts keep their own. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { VmView } from '@n3x/core/api/schemas';
import t from 'tap';
import { until } from '../../e2e/until.ts';
import { type Deployed, deploy } from '../deploys/deploy.ts';
import type { Host } from '../host.ts';
import { Lab } from '../lab.ts';
import { consoleOn, ctl, FLAKE, giveFlake, pidOn, STEP_MS, sh } from '../own-data/wiki.ts';

t.setTimeout(8 * STEP_MS);
const lab = await Lab.start({ hosts: 3, nixos: true });
t.teardown(() => lab.destroy());
const n1 = lab.host('n1');
const n2 = lab.host('n2');
const n3 = lab.host('n3');
for (const host of lab.hosts) {
  await giveFlake(host);
  await host.write({
    [`.${FLAKE}/tiny/guest-init.sh`]: readFileSync(join(import.meta.dirname, 'guest-init.sh'), 'utf8'),
  });
  await sh(host, `sed -i 's/for wanted in /&qemu_fw_cfg /' ${FLAKE}/tiny/microvm-run.sh`);
}
await lab.form();

/** What microvm.nix makes of a share and of `credentialFiles`. */
function guest(source: string, isWritable: boolean, credentialFiles: Record<string, string> = {}) {
  const extraArgs = Object.entries(credentialFiles).flatMap(([name, path]) => [
    '-fw_cfg',
    `name=opt/io.systemd.credentials/${name},file=${path}`,
  ]);
  const shares = [{ proto: 'virtiofs', tag: 'secrets', source, mountPoint: '/etc/secrets', readOnly: !isWritable }];
  return {
    volumes: [],
    shares,
    credentialFiles,
    qemu: { extraArgs },
    ...(isWritable && { kernelParams: ['wiki.writes'] }),
  };
}

const CREDENTIALS = { a: '/run/agenix/key', b: '/run/credentials/microvm@wiki.service/token', c: '/keys/wiki' };
const configuration = (version: number): Deployed => ({
  n3x: 'manageMicrovms',
  blocks: {
    wiki: { version, microvm: guest('/run/secrets/wiki', false, CREDENTIALS) },
    dns: { version: 1, microvm: guest('/etc/secrets/dns', true) },
    plain: { version: 1, microvm: guest('/run/secrets', false) },
  },
  collection: {
    vms: { wiki: { carrySecrets: true, failover: 'off' }, dns: { carrySecrets: true, failover: 'off' } },
  },
});

/** Installs files as sops-nix and agenix do: in a new generation, to which a link turns before the old one is deleted. */
function newGeneration(host: Host, link: string, script: string): Promise<string> {
  return sh(
    host,
    `old=$(basename "$(readlink ${link} || echo 0)"); new=${link}.d/$((old + 1))
    mkdir -p -m 751 ${link}.d $new; cd $new; ${script}
    ln -sfT $new ${link}.new; mv -T ${link}.new ${link}; rm -rf ${link}.d/$old`,
  );
}

async function giveSecrets(value: string, more = ''): Promise<void> {
  await newGeneration(
    n1,
    '/run/secrets',
    `mkdir wiki; printf ${value} >wiki/db; chown 71:72 wiki/db; chmod 440 wiki/db; ${more}`,
  );
  await newGeneration(
    n1,
    '/run/agenix',
    `printf A${value} >key; chown root:kvm key; chmod 440 key; printf B${value} >token; chmod 400 token`,
  );
}

/** Waits until the guest that runs on a host says that it has exactly this. */
async function says(host: Host, name: string, wanted: string): Promise<void> {
  let last: string | undefined;
  await until(`${name} on ${host.name} has ${wanted}`, STEP_MS, async () => {
    last = [...(await consoleOn(host, name)).matchAll(/guest has: (.*);/g)].at(-1)?.[1];
    return last === wanted;
  }).catch(async (cause: unknown) => {
    const log = await sh(
      host,
      `n3xctl vm show ${name}; journalctl -n 30 -u 'microvm*@${name}'; tail -n 20 /var/lib/microvms/${name}/console.log`,
    );
    throw new Error(`${name} has ${last}\n${log}`, { cause });
  });
}

const wikiHas = (host: Host, share: string, credentials: string) =>
  says(host, 'wiki', `db=${share}:71:72:440 credentials=A${credentials}B${credentials}C write=none`);
const show = (host: Host, name: string) => host.ask<VmView>(`/v1/vms/${name}`);
const warnings = async () => JSON.stringify(await n1.ask('/v1/warnings'));
const copiesOn = (host: Host) => sh(host, 'ls /run/n3x/guest-secrets 2>/dev/null || :');

async function switchTo(deployed: Deployed): Promise<void> {
  const { code, stderr } = await deploy(lab, n1, deployed);
  if (code !== 0)
    throw new Error(`${stderr}\n${await sh(n1, 'journalctl -o cat -n 40 -t n3x-deploy -t microvm@wiki')}`);
}

await t.test('a switch of the host leaves no guest with an empty share, also after a restart of n3xd', async (t) => {
  await giveSecrets('one');
  const dropIns = '/run/systemd/system/microvm@wiki.service.d';
  await sh(
    n1,
    `mkdir ${dropIns}; printf '[Service]\\nLoadCredential=token:/run/agenix/token\\n' >${dropIns}/token.conf`,
  );
  await sh(
    n1,
    'mkdir -p /keys /etc/secrets/dns; printf C >/keys/wiki; printf tsig >/etc/secrets/dns/key; chmod 600 /etc/secrets/dns/key',
  );
  await switchTo(configuration(1));
  await wikiHas(n1, 'one', 'one');
  await says(n1, 'plain', 'wiki/db=one:71:72:440 credentials= write=none');
  const pid = await pidOn(n1, 'plain');
  await giveSecrets('two');
  await wikiHas(n1, 'two', 'one');
  await says(n1, 'plain', 'wiki/db=two:71:72:440 credentials= write=none');
  await n1.daemon('restart');
  await giveSecrets('three');
  await says(n1, 'plain', 'wiki/db=three:71:72:440 credentials= write=none');
  t.equal(await pidOn(n1, 'plain'), pid);
  t.equal((await show(n1, 'plain')).carried, undefined, 'nothing is copied unasked');
  await ctl(n1, 'vm stop plain --wait');
  t.equal(await copiesOn(n1), 'wiki\n');
  t.notMatch(await ctl(n1, 'secret list -A'), 'carried');
});

await t.test('a writable share moves, and refuses the writes that would be lost', async (t) => {
  const has = (boots: string, write: string) => `boots=${boots}:0:0:644 key=tsig:0:0:600 credentials= write=${write}`;
  await says(n1, 'dns', has('x', 'done'));
  await ctl(n1, 'vm migrate dns --to n2 --wait');
  await says(n2, 'dns', has('x', 'refused'));
  t.equal((await n2.run(['test', '-e', '/etc/secrets'])).code, 1);
  t.match(await n1.ctl(['vm', 'update', 'dns', '--no-carry-secrets']), {
    stderr: /loses \/etc\/secrets\/dns at its next start/,
  });
  await ctl(n1, 'vm migrate dns --to n1 --wait');
  await says(n1, 'dns', has('xx', 'done'));
  t.equal(await copiesOn(n2), '');
  await ctl(n1, 'vm update dns --no-carry-secrets');
  t.equal((await show(n1, 'dns')).carried, undefined);
  await ctl(n1, 'vm stop dns --wait');
});

await t.test('a moved guest has its secrets, and its new host keeps its own', async (t) => {
  await newGeneration(n2, '/run/secrets', 'printf own >vpn');
  await newGeneration(n2, '/run/agenix', 'printf own >key');
  await ctl(n1, 'vm migrate wiki --to n2 --wait');
  await wikiHas(n2, 'three', 'three');
  t.equal(
    await sh(n2, 'ls /run/secrets/ /run/agenix/; cat /run/agenix/key; ls /keys 2>/dev/null || :'),
    '/run/agenix/:\nkey\n\n/run/secrets/:\nvpn\nown',
  );
  await newGeneration(n2, '/run/secrets', 'printf own >vpn');
  await newGeneration(n2, '/run/agenix', 'printf own >other');
  await giveSecrets('four');
  await wikiHas(n2, 'four', 'three');
});

await t.test('a source that is too large has one line, and keeps its last copy', async (t) => {
  await giveSecrets('five', 'head -c 100000 /dev/urandom >wiki/large');
  await until('the warning', STEP_MS, async () => (await warnings()).includes('SecretsNotCarried'));
  t.match(
    await warnings(),
    /n1 cannot carry its secrets: \/run\/secrets\/wiki does not fit into the 64 KiB .*Its last copy stays/,
  );
  await wikiHas(n2, 'four', 'three');
});

await t.test('a deploy restarts the guest with the new secrets', async (t) => {
  await giveSecrets('six');
  await switchTo({ ...configuration(2), collection: { vms: { wiki: { carrySecrets: true, failover: 'off' } } } });
  await wikiHas(n2, 'six', 'six');
  t.notMatch(await warnings(), 'SecretsNotCarried');
});

await t.test('it fails over from its own host to one without any secrets, which then reboots', async (t) => {
  await ctl(n1, 'vm migrate wiki --to n1 --wait');
  await wikiHas(n1, 'six', 'six');
  await ctl(n1, 'host cordon n2');
  await ctl(n1, 'vm update wiki --failover restart --wait');
  await until('n3 is ready for it', STEP_MS, async () => /ready on .*n3/.test(await ctl(n1, 'vm show wiki')));
  await n1.crash();
  await wikiHas(n3, 'six', 'six');
  t.equal(await sh(n3, 'ls -d /run/secrets* /run/agenix* /keys 2>/dev/null || :'), '');
  await n3.crash();
  await n3.boot();
  await wikiHas(n3, 'six', 'six');
  t.equal(
    await sh(n3, 'stat -f -c %T /run/n3x/guest-secrets/wiki; stat -c %a /run/n3x/guest-secrets/wiki'),
    'tmpfs\n700\n',
  );
  await ctl(n3, 'vm delete wiki --yes --wait');
  t.equal(await copiesOn(n3), '');
});

t.same(lab.watch.violations, [], 'no guest ever ran twice');
