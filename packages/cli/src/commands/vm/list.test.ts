import type { GuestReport } from '@n3x/core/api/guest-routes';
import type { VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES } from '@n3x/core/base/errors';
import type { Boot } from '@n3x/core/model/vm/boot';
import t from 'tap';
import { parse } from 'yaml';
import { vmDetails } from '../../output/vm-text.ts';
import { ApiDouble, apiError } from '../../testing/api-double.ts';
import { makeVm } from '../../testing/objects.ts';
import { runCli } from '../../testing/run-cli.ts';

const inline = makeVm({
  name: 'db',
  phase: 'pending',
  hostName: null,
  assignment: null,
  status: { reason: 'NoHostFits', message: 'n1: 64G asked, 8G free\u001b[2J' },
  allocation: { cid: 4, macs: ['02:00:00:00:00:01'], interfaceNames: ['n3x-1'], hostPorts: [20_000] },
  ports: [{ protocol: 'tcp', hostPort: 20_000, guestPort: 80 }],
  spec: {
    vcpu: 2,
    memoryMib: 65_536,
    labels: { app: 'db' },
    source: {
      kind: 'inline',
      interfaces: [{ type: 'user' }],
      forwards: [{ guestPort: 80 }],
      volumes: [{ name: 'data', sizeMib: 1024, mountPoint: '/srv' }],
      modules: [{ kind: 'text', name: 'a.nix', text: '{}' }],
    },
  },
});

t.test('a degraded mirror is the reason of a running VM', async (t) => {
  const api = await ApiDouble.start(t);
  const vm = { ...makeVm(), mirrorProblem: 'its image on n2 is out of date' };
  api.on('listVms', () => ({ items: [vm], index: 12, stale: false }));
  const { stdout } = await runCli(['vm', 'list', '--socket', api.socket]);
  t.match(stdout, /^web +running .* MirrorDegraded: its image on n2 is out of date$/m);
});

t.test('vm list in every form', async (t) => {
  const api = await ApiDouble.start(t);
  api.on('listVms', ({ query }) => ({ items: [makeVm(), inline], index: 12, stale: query['consistency'] === 'stale' }));
  const socket = ['--socket', api.socket];
  const table = await runCli(['vm', 'list', ...socket]);
  t.equal(table.code, 0, table.stderr);
  const lines = table.stdout.split('\n');
  t.match(lines[0], /^NAME +PHASE +HOST +VCPU +MEMORY +PORTS +AGE +REASON$/);
  t.match(lines[1], /^web +running +n1 +1 +512M +- +\d+[smhd]$/);
  t.match(lines[2], /^db +pending +- +2 +64G +20000->80\/tcp +\d+[smhd] +NoHostFits: n1: 64G asked, 8G free \[2J$/);
  t.equal(lines[1]?.indexOf('running'), lines[0]?.indexOf('PHASE'), 'columns are aligned');
  t.notOk(table.stdout.includes('\u001b'), 'nothing from a guest reaches the terminal raw');
  const wide = await runCli(['vm', 'list', '-o', 'wide', ...socket]);
  t.match(wide.stdout, /SOURCE.*LABELS(?:.|\n)*github:me\/vms#web(?:.|\n)*inline \(qemu\) +app=db/);
  const json = await runCli(['vm', 'list', '-o', 'json', ...socket]);
  t.match(JSON.parse(json.stdout), { index: 12, stale: false, items: [{ name: 'web' }, { name: 'db' }] });
  const yaml = await runCli(['vm', 'list', '-o', 'yaml', ...socket]);
  t.same(parse(yaml.stdout), JSON.parse(json.stdout));
  const quiet = await runCli(['vm', 'list', '-q', ...socket]);
  t.same(quiet, { code: 0, stdout: 'web\ndb\n', stderr: '' });
  const colours = await runCli(['vm', 'list', ...socket], { stdoutIsTerminal: true });
  t.ok(colours.stdout.includes('\u001b[32mrunning\u001b[39m'));
  const plain = await runCli(['vm', 'list', '--no-color', ...socket], { stdoutIsTerminal: true });
  t.equal(plain.stdout, table.stdout);
  const stale = await runCli(['vm', 'list', '--stale', ...socket]);
  t.equal(stale.stderr, 'stale: as of index 12, read from one host alone and without a quorum\n');
  const staleJson = await runCli(['vm', 'list', '--stale', '-o', 'json', ...socket]);
  t.match(JSON.parse(staleJson.stdout), { stale: true, index: 12 });
});

t.test('vm show in every form', async (t) => {
  const api = await ApiDouble.start(t);
  api.on('getVm', ({ params }) => {
    if (params['name'] === 'db') return inline;
    throw apiError(ERROR_CODES.notFound, `VM ${params['name']} does not exist`);
  });
  api.on('getSet', ({ params }) => {
    throw apiError(ERROR_CODES.notFound, `set ${params['name']} does not exist`);
  });
  api.on('listVms', () => ({ items: [inline], index: 12, stale: true }));
  const socket = ['--socket', api.socket];
  const text = await runCli(['vm', 'show', 'db', ...socket]);
  t.match(text.stdout, /^Name: +db\nPhase: +pending for /);
  for (const part of [/Reason: +NoHostFits: n1/, /Volume data: +1G ext4 on \/srv/, /Interface 0: +user n3x-1 02:00/]) {
    t.match(text.stdout, part);
  }
  for (const part of [/Ports: +20000->80\/tcp/, /Module: +a.nix/, /Host: +none/]) t.match(text.stdout, part);
  const wide = await runCli(['vm', 'show', 'db', '-o', 'wide', ...socket]);
  for (const part of [/vsock CID: +4/, /Generation: +1, obs/, /Modified: +index/, /Ready when:/, /UID:/]) {
    t.match(wide.stdout, part);
    t.notMatch(text.stdout, part);
  }
  t.match(JSON.parse((await runCli(['vm', 'show', 'db', '-o', 'json', ...socket])).stdout), { name: 'db', kind: 'vm' });
  const stale = await runCli(['vm', 'show', 'db', '--stale', '-o', 'json', ...socket]);
  t.match(JSON.parse(stale.stdout), { name: 'db', stale: true, index: 12 });
  const missing = await runCli(['vm', 'show', 'nope', ...socket]);
  t.same(missing, { code: 3, stdout: '', stderr: 'n3xctl: VM nope does not exist\n' });
  api.on('listSets', () => ({ items: [], index: 12, stale: true }));
  const staleMissing = await runCli(['vm', 'show', 'nope', '--stale', ...socket]);
  t.equal(staleMissing.code, 3);
  t.match(staleMissing.stderr, /vm nope .*index 12/);
});

t.test('vm show has what the guest says, and no key counts as confirmed without it', async (t) => {
  const api = await ApiDouble.start(t);
  const sshKeys = [`ssh-ed25519 ${'A'.repeat(68)} new`];
  const boot = { firmware: 'bios', cdroms: ['iso'] } satisfies Partial<Boot>;
  api.on('getVm', () => makeVm({ spec: { source: { kind: 'inline', boot, sshKeys } } }));
  const show = async (...flags: string[]) =>
    (await runCli(['vm', 'show', 'web', ...flags, '--socket', api.socket])).stdout;
  t.match(await show(), /^SSH login: +new \(not confirmed by the guest\)$/m);
  const guest = {
    memory: { totalBytes: 2 ** 30, freeBytes: 2 ** 29 },
    rootKeys: [{ fingerprint: 'SHA256:x', comment: 'mine', isInSpec: false }],
    login: { isConfirmed: true, message: 'confirmed by the guest' },
  };
  api.on('getVmGuest', () => ({ guest }));
  const text = await show();
  t.match(text, /^SSH login: +new \(confirmed by the guest\)$/m);
  t.match(text, /^Guest memory: +512M free of 1.0G\nKeys of root: +mine \(not in the spec\)$/m);
  t.strictSame(JSON.parse(await show('-o', 'json')).guest, guest);
});

t.test('vm show fits a screen, and has a detail only while it matters', async (t) => {
  const api = await ApiDouble.start(t);
  const volumes = [{ name: 'root', sizeMib: 20_480, fsType: 'none' as const, image: 'debian/13' }];
  const sshKeys = [`ssh-ed25519 ${'A'.repeat(68)} me`];
  const source = { kind: 'inline' as const, boot: {}, volumes, sshKeys, interfaces: [{ type: 'user' as const }] };
  const vm = makeVm({ spec: { source, maxLossSeconds: 300, labels: { tier: 'prod' } } });
  const free = { totalBytes: 2 ** 30, freeBytes: 2 ** 29 };
  const guest = {
    agentVersion: '10.0',
    system: 'Debian 13',
    hostName: 'web',
    addresses: [{ address: '10.0.2.15', prefix: 24, link: 'eth0' }],
    fileSystems: [{ mountPoint: '/', type: 'ext4', ...free }],
    memory: free,
    clockOffsetMs: 20,
    rootKeys: [{ fingerprint: 'SHA256:x', comment: 'me', isInSpec: true }],
  };
  const show = async (phase: VmView['phase'], said: GuestReport, ...flags: string[]) => {
    api.on('getVm', () => ({ ...vm, phase }));
    api.on('getVmGuest', () => ({ guest: said }));
    return (await runCli(['vm', 'show', 'web', ...flags, '--socket', api.socket])).stdout;
  };
  const short = await show('running', guest);
  // Its replicas, backups and standby hosts take six more lines.
  t.ok(short.split('\n').length <= 24 - 6, short);
  const wide = await show('running', guest, '-o', 'wide');
  for (const name of ['Epoch', 'Machine', 'Guest agent', 'Guest clock', 'Keys of root', 'Healthy when', 'Power']) {
    t.same([short.includes(`${name}:`), wide.includes(`${name}:`)], [false, true], name);
  }
  t.match(await show('unhealthy', guest), /^Healthy when:/m);
  t.match(await show('running', { ...guest, clockOffsetMs: -90_000 }), /^Guest clock: +90\.0s behind/m);
});

t.test("vm show has what a guest's configuration declares, and a long path moves no other line", async (t) => {
  const path = '/persist/guests/wiki/images/var.img';
  const guest = {
    addresses: ['10.0.0.7'],
    credentials: [{ name: 'KEY', path: '/run/agenix/wiki' }],
    links: [{ type: 'macvtap' as const, link: 'eno1', mac: '02:00:00:00:00:08' }],
  };
  const taps = [{ name: 'vm-wiki', mac: '02:00:00:00:00:07' }];
  const wiki = makeVm({
    spec: { source: { kind: 'flake', ref: 'github:acme/vms', attribute: 'wiki' } },
    status: { evaluated: { vcpu: 1, memoryMib: 512, taps, guest } },
    data: [{ path, keeping: 'host', title: `Image ${path}`, message: 'only on n1' }],
    liveObstacle: 'n3x cannot copy it',
  });
  const text = vmDetails(wiki, (_, words) => words, 0, false);
  t.match(text, /^Tap: {1,16}vm-wiki with 02:00:00:00:00:07\nMacvtap: +on eno1 with 02:00:00:00:00:08\n/m);
  t.match(text, /^Addresses: +10.0.0.7\nCredential: +KEY from \/run\/agenix\/wiki$/m);
  t.notMatch(text, /Live migration/);
});
