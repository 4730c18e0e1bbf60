/**
 * Causes faults on hosts of the lab, and expects `n3xctl doctor` to find each one. Where a remedy is a complete command,
 * the trial runs it. It needs a new lab from `run.ts up`. Arguments select checks by id.
 */
import type { Examination, Finding } from '@n3x/core/api/doctor-routes';
import { until } from '../e2e/until.ts';
import { DIRECTORY } from './keeping.ts';
import { Lab } from './lab.ts';

interface Fault {
  readonly id: string;
  readonly status: 'warn' | 'bad';
  /** Shell commands for the host n3. Without `undo`, the remedy of the finding must end the fault. */
  readonly cause: string;
  readonly undo?: string;
}

const CONFIG = '/etc/n3x/n3xd.toml';
const UNITS = '/run/systemd/system';
const VMS = '/var/lib/microvms';
const chain = (table: string, hook: string, rules: string) =>
  `nft 'table inet ${table} { chain c { type filter hook ${hook} priority 0; ${rules}; }; }'`;
/** A runner that is never started, with one fact. */
const runner = (name: string, file: string, text: string) =>
  `mkdir -p /srv/${name}/share/microvm /srv/${name}/bin ${VMS}/${name}; echo ${text} > /srv/${name}/${file}; ln -s /srv/${name} ${VMS}/${name}/current`;
const forget = (name: string) => `rm -r ${VMS}/${name} /srv/${name}`;
const RESTORE = `cp /srv/n3xd.toml ${CONFIG}`;

/** The faults of one round do not disturb each other. */
const ROUNDS: readonly (readonly Fault[])[] = [
  [
    {
      id: 'peer-port',
      status: 'bad',
      cause: chain('port', 'input', 'iifname host0 tcp flags == syn drop'),
      undo: 'nft delete table inet port',
    },
    {
      id: 'restart-loop',
      status: 'bad',
      cause: 'systemd-run -u n3x-loop -p Restart=always -p RestartSec=1 false',
      undo: 'systemctl stop n3x-loop; systemctl reset-failed',
    },
    {
      id: 'disk-space',
      status: 'bad',
      cause: `mkdir -p ${VMS}/.volumes; mount -t tmpfs -o size=80M full ${VMS}/.volumes; fallocate -l 80M ${VMS}/.volumes/x`,
      undo: `umount ${VMS}/.volumes`,
    },
    { id: 'build-dir', status: 'bad', cause: 'mount -o remount,size=32M /tmp' },
    {
      id: 'vsock-ids',
      status: 'bad',
      cause: ['a', 'b'].map((name) => runner(name, 'share/microvm/vsock-cid', '77')).join(';'),
      undo: ['a', 'b'].map(forget).join(';'),
    },
    {
      id: 'runner-age',
      status: 'bad',
      cause: runner('old', 'share/microvm/tap-interfaces', 'vm-old'),
      undo: forget('old'),
    },
    {
      id: 'tap-units',
      status: 'bad',
      cause: `mkdir ${UNITS}/microvm-tap-interfaces@.service.d; printf '[Service]\\nUser=microvm' > ${UNITS}/microvm-tap-interfaces@.service.d/user.conf; systemctl daemon-reload`,
      undo: `rm -r ${UNITS}/microvm-tap-interfaces@.service.d; systemctl daemon-reload`,
    },
    { id: 'vsock', status: 'bad', cause: runner('vs', 'bin/microvm-run', 'vhost-vsock-device'), undo: forget('vs') },
    { id: 'config', status: 'bad', cause: `echo 'oops =' >> ${CONFIG}`, undo: RESTORE },
  ],
  [
    {
      id: 'firewall',
      status: 'bad',
      cause: `n3xctl network create lan --ipv4 10.99.0.0/24 --vxlan auto; ${chain('other', 'forward', 'policy drop')}`,
    },
    {
      id: 'flake-files',
      status: 'bad',
      cause: `git init -q /srv/vms; cd /srv/vms; echo '{ outputs = _: import ./web.nix; }' > flake.nix; git add .; echo '{}' > web.nix; n3xctl vm create own --host n3 --memory 64M --flake git+file:///srv/vms#web`,
    },
    {
      id: 'nix-caches',
      status: 'warn',
      cause: `sed -i '/^extra_config/d; /^.nix.$/a extra_config = "extra-substituters = file:///srv/cache"' ${CONFIG}; systemctl reload n3xd`,
    },
  ],
  [
    {
      id: 'gc-roots',
      status: 'warn',
      cause:
        'n3xctl vm create web --host n3 --memory 128M --net user --no-ssh --ready process --wait; rm /nix/var/nix/gcroots/microvm/web; n3xctl vm stop web',
    },
  ],
  [
    {
      id: 'mtu',
      status: 'bad',
      cause: chain('small', 'input', 'iifname host0 meta length > 1300 drop'),
      undo: 'nft delete table inet small',
    },
  ],
  [
    {
      id: 'clone',
      status: 'bad',
      cause: `ip address add 10.77.0.33/32 dev lo; cp -a /var/lib/n3x /var/lib/copy
        printf '%s\\n' 'data_dir = "/var/lib/copy"' 'api.socket = "/run/copy/s"' 'microvm.state_dir = "/var/lib/copy/vms"' 'listen.addresses = ["/ip4/10.77.0.33/tcp/7999"]' > /srv/copy.toml
        systemd-run -u copy /opt/n3x/bin/n3xd --config /srv/copy.toml`,
      undo: 'systemctl stop copy; rm -r /var/lib/copy; ip address del 10.77.0.33/32 dev lo',
    },
  ],
  [
    {
      id: 'address',
      status: 'bad',
      cause: `sed -i '1i listen.announce = ["/ip4/10.77.0.99/tcp/7420"]' ${CONFIG}; systemctl restart n3xd`,
      undo: `${RESTORE}; systemctl restart n3xd`,
    },
  ],
  [
    {
      id: 'quorum',
      status: 'bad',
      cause: chain('cut', 'input', 'iifname host0 drop'),
      undo: 'nft delete table inet cut',
    },
  ],
  [{ id: 'socket', status: 'bad', cause: 'systemctl stop n3xd' }],
];

const lab = await Lab.find(DIRECTORY);
if (lab === undefined) throw new Error('no lab runs: start one with `node tests/hosts/run.ts up`');
const host = lab.host('n3');
const shell = (script: string) => host.must(['sh', '-ec', script], { timeoutMs: 300_000 });

/** Prints and returns the findings, once all have the wanted status or the time is over. */
async function expect(faults: readonly Fault[], wanted: (fault: Fault) => string): Promise<Map<string, Finding>> {
  const found = new Map<string, Finding>();
  const isRight = (fault: Fault) => found.get(fault.id)?.status === wanted(fault);
  await until('doctor agrees', 60_000, async () => {
    const { findings }: Examination = JSON.parse((await host.ctl(['doctor', '-o', 'json'])).stdout);
    for (const finding of findings) found.set(finding.id, finding);
    return faults.every(isRight);
  }).catch(() => {
    process.exitCode = 1;
  });
  for (const fault of faults)
    console.log(isRight(fault) ? 'pass' : 'FAIL', ...Object.values(found.get(fault.id) ?? [fault.id]));
  return found;
}

const chosen = process.argv.slice(2);
await shell(`test -e /srv/n3xd.toml || cp ${CONFIG} /srv/n3xd.toml`);
for (const round of ROUNDS) {
  const faults = round.filter(({ id }) => chosen.length === 0 || chosen.includes(id));
  if (faults.length === 0) continue;
  for (const { cause } of faults) await shell(cause);
  const found = await expect(faults, ({ status }) => status);
  for (const { id, undo } of faults) await shell(undo ?? found.get(id)?.remedy ?? '');
  await expect(faults, () => 'ok');
}
