/** Guests of a host's `microvm.vms` under microvm.nix's units: handed over, adopted, released and failed over. */
import { HOST_FLAKE } from '@n3x/agent/nix/test-host-flake';
import type { VmView } from '@n3x/core/api/schemas';
import t from 'tap';
import { until } from '../e2e/until.ts';
import { Lab } from './lab.ts';
import { STATE_DIRECTORY } from './microvm-units.ts';

const timeoutMs = 120_000;
t.setTimeout(8 * timeoutMs);

const lab = await Lab.start({ hosts: 3 });
t.teardown(() => lab.destroy());
await lab.form();
const n1 = lab.host('n1');
const n2 = lab.host('n2');
const sh = (script: string) => n1.must(['sh', '-ec', script], { timeoutMs });
const ctl = (line: string) => n2.ctl(line.split(' '), { timeoutMs });
const mainPid = async (name: string) => Number(await sh(`systemctl show --value -p MainPID microvm@${name}`));
const NIX = 'nix --extra-experimental-features "nix-command flakes"';

function vmWhen(name: string, what: string, passes: (vm: VmView) => boolean): Promise<VmView> {
  return until(`${name} ${what}`, timeoutMs, async () => {
    const vm = await n2.ask<VmView>(`/v1/vms/${name}`);
    return passes(vm) && vm;
  });
}

/** Does what a switch to a configuration with this guest does. `path` leads from its block to its configuration. */
async function declare(name: string, path: string): Promise<void> {
  const runner = `nixosConfigurations.n1.config.microvm.vms.${name}.${path}.config.microvm.declaredRunner`;
  await sh(`${NIX} build -o /srv/${name} path:/srv/infra#${runner}
    rm -f /etc/systemd/system/install-microvm-${name}.service
    echo '[Unit]' >/etc/systemd/system/install-microvm-${name}.service
    mkdir -p ${STATE_DIRECTORY}/${name}; cd ${STATE_DIRECTORY}/${name}
    for link in current toplevel; do ln -sfn "$(readlink /srv/${name})" $link; done
    chown -h microvm:kvm . current
    systemctl restart microvm@${name}`);
}

/** The effect of `services.n3x.adoptedVms` that n3xd looks for. */
async function handOver(name: string): Promise<void> {
  await sh(`ln -sf /dev/null /etc/systemd/system/install-microvm-${name}.service; systemctl daemon-reload`);
}

/** A guest that is still booting ignores a request to shut down. */
async function kill(name: string): Promise<void> {
  await sh(`systemctl kill --signal=SIGKILL microvm@${name}; systemctl stop microvm@${name}`);
}

await ctl('cluster set lease-ttl=20s');
await sh('cp -r /opt/n3x/lib/n3x/examples/tiny-guest /srv/infra');
await n1.write({ 'srv/infra/flake.nix': HOST_FLAKE });
// n3xctl looks for the path on its own machine. No host but n1 can build the guests.
await n2.write({ 'srv/infra/flake.nix': '{ outputs = _: { }; }' });

await t.test('a guest is adopted once its host has handed it over, and goes back to it', async (t) => {
  await declare('mail', 'evaluatedConfig');
  const pid = await mainPid('mail');
  const adopt = 'vm adopt mail --flake path:/srv/infra#n1';
  t.match(await ctl(adopt), { code: 1, stderr: /services.n3x.adoptedVms = \[ "mail" \]/ });
  await handOver('mail');
  t.match(await ctl('vm adopt mail'), { code: 1, stderr: /--flake FLAKE#HOST/ });
  t.match(await ctl('vm adopt none'), { code: 3, stderr: /no microVM none on any host/ });
  t.match(await ctl(adopt), { code: 0, stdout: /adopted on n1/ });
  t.match(await ctl(adopt), { code: 0, stdout: /unchanged/ });
  t.match(await vmWhen('mail', 'runs', ({ phase }) => phase === 'running'), {
    spec: { memoryMib: 161, source: { attribute: 'n1.microvm.vms.mail' } },
    status: { pid },
  });
  t.notMatch((await ctl('vm show mail -o wide')).stdout, /vsock/);

  await sh('ip address add 10.177.0.1/24 dev vm-mail');
  await sh('systemd-run --unit=forward "$(command -v n3xctl)" vm port-forward mail 18080:80');
  await until('the guest answers at its static address', timeoutMs, async () => {
    return (
      (await n1.run(['curl', '--silent', '--noproxy', '*', '--max-time', '10', 'http://127.0.0.1:18080/'])).code === 0
    );
  });
  await sh('systemctl stop forward');

  t.match(await ctl('vm update mail --flake path:/srv/infra --rebuild --wait'), { code: 0 });
  t.match(await ctl('vm release mail'), { code: 0, stderr: /remove "mail" from services.n3x.adoptedVms/ });
  t.equal(await mainPid('mail'), pid, 'the same process all along');
  await declare('mail', 'evaluatedConfig');
  t.notOk([0, pid].includes(await mainPid('mail')), 'the host has restarted it');
  await kill('mail');
});

await t.test('a flake in the store is not rebuilt', async (t) => {
  await declare('dns', 'flake.nixosConfigurations.dns');
  await handOver('dns');
  await kill('dns');
  await sh(`nix-store --add /srv/infra >${STATE_DIRECTORY}/dns/flake`);
  t.match(await ctl('vm adopt dns'), { code: 0, stderr: /a copy in the Nix store/ });
  t.match(await ctl('vm update dns --rebuild'), { code: 7, stdout: /^$/, stderr: /vm update dns --flake FLAKE/ });
  t.match(await ctl('vm update dns --flake path:/srv/infra#n1 --rebuild'), { code: 0 });
});

await t.test('an adopted guest fails over with the runner that it had', async (t) => {
  await declare('wiki', 'config');
  await handOver('wiki');
  // The tmpfiles rules of a host make the sources of shares.
  for (const host of lab.hosts) await host.must(['mkdir', '-p', `${STATE_DIRECTORY}/wiki/empty`]);
  const pid = await mainPid('wiki');
  t.match(await ctl('vm adopt wiki --flake path:/srv/infra --failover restart'), { code: 0 });
  const before = await vmWhen('wiki', 'has a standby', ({ standby }) => (standby?.ready.length ?? 0) > 0);
  t.equal(before.status.pid, pid);
  t.match((await ctl('vm show wiki -o wide')).stdout, /vsock CID: +77\n/);
  await n1.crash();
  const after = await vmWhen('wiki', 'runs elsewhere', (vm) => vm.hostName !== 'n1' && vm.phase === 'running');
  t.equal(after.status.bootedRunner, before.status.bootedRunner);
});
