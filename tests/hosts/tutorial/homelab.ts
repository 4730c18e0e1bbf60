/** The home of the tutorial's reader: three hosts with the double of NixOS, a router, a NAS, and a server for ntfy. */
import { spawn } from 'node:child_process';
import { cpSync } from 'node:fs';
import { mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import { allFiles, ROOT } from '../../architecture/sources.ts';
import { loopDisk, tool } from '../../compliance/pools/loop-disk.ts';
import type { Host } from '../host.ts';
import { type Files, unitFiles } from '../host-root.ts';
import { Lab } from '../lab.ts';
import { startRouter, withBridge } from '../networks/home-lab.ts';
import { must, type Run } from '../run-command.ts';

const LAN = '192.168.1';
const NTFY = 'ntfy.example.org';
/** The reader's home folder on each host. */
export const HOME = '/srv/alice';
const LAPTOP_KEY = '/srv/laptop';

/** What the template's host.nix makes of n3xd's settings. */
const CONFIGURATION = '[api]\nsocket_group = "n3x"\nlisten = ["0.0.0.0:7443"]\n[network]\ncluster = "br0"';

/** Appends the title and text of each message to a file. Its arguments are the key, the certificate, and that file. */
const NTFY_SERVER = `
  const { readFileSync, appendFileSync } = require('node:fs');
  const [key, cert, log] = process.argv.slice(1);
  require('node:https').createServer({ key: readFileSync(key), cert: readFileSync(cert) }, async (request, response) => {
    appendFileSync(log, [request.url, request.headers.title, ...(await request.toArray())].join(' ') + '\\n');
    response.end();
  }).listen(443, '${LAN}.1');`;

/** Containers share one kernel, so all of them can mount the same block device. */
function nasUnits(device: string): Files {
  const mount = `mkdir -p /mnt/nas && mknod /dev/nas b ${device.replace(':', ' ')} && mount /dev/nas /mnt/nas`;
  return unitFiles({
    'nas.service': `[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -c '${mount}'
# Some kernels have br_netfilter built in.
ExecStart=-sysctl -w net.bridge.bridge-nf-call-iptables=0
`,
    'n3xd.service.d/nas.conf': '[Unit]\nRequires=nas.service\nAfter=nas.service\n',
  });
}

async function hostFiles(number: number, nas: string, certificate: string): Promise<Files> {
  return {
    ...(await withBridge(10 + number, LAN)),
    ...nasUnits(nas),
    'etc/hosts': `127.0.0.1 localhost\n${LAN}.${10 + number} n${number}\n${LAN}.1 ${NTFY}\n`,
    'etc/ssl/certs/ca-certificates.crt': certificate,
    'etc/sysusers.d/alice.conf': `g n3x -\nu alice - - ${HOME} /bin/bash\nm alice n3x\n`,
    'etc/tmpfiles.d/alice.conf': `d ${HOME} 0700 alice alice\n`,
  };
}

/**
 * Runs a line of a shell as the reader, who has come with `ssh -A`. `stdout` has both outputs. Containers have no sudo, so a
 * line that begins with it runs as root.
 */
export function type(host: Host, line: string, timeoutMs?: number): Promise<Run> {
  const asRoot = `export SUDO_UID=$(id -u alice); ${line.replace(/(?<=^|&& )sudo /, '')}`;
  const asUser = ['setpriv', '--reuid=alice', '--regid=alice', '--init-groups', 'ssh-agent'] as const;
  const shell = (script: string) => ['env', `HOME=${HOME}`, 'bash', '-c', `exec 2>&1; cd; ${script}`] as const;
  return host.run(
    /(?:^|&& )sudo /.test(line) ? shell(asRoot) : [...asUser, ...shell(`ssh-add -q ${LAPTOP_KEY}; ${line}`)],
    timeoutMs === undefined ? {} : { timeoutMs },
  );
}

/** Gives the reader her ssh key on each host, and a clone of this working tree on the first. */
async function moveIn(lab: Lab, key: string): Promise<void> {
  const root = (name: string) => join(lab.place.directory, name);
  for (const file of allFiles())
    cpSync(join(ROOT, file), join(root('n1'), HOME, 'n3x', file), { verbatimSymlinks: true });
  await must(['ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-C', 'alice@laptop', '-f', key]);
  for (const host of lab.hosts) {
    cpSync(key, join(root(host.name), LAPTOP_KEY));
    await host.must(['chown', '-R', 'alice:', HOME, LAPTOP_KEY]);
  }
  const commit = 'git -c user.name=n3x -c user.email=n3x@example.org commit -qm n3x';
  const { code, stdout } = await type(lab.host('n1'), `cd n3x && git init -q -b main && git add . && ${commit}`);
  if (code !== 0) throw new Error(`the clone of n3x cannot be made: ${stdout}`);
}

/** A running homelab. */
export interface Homelab {
  readonly lab: Lab;
  /** The file of the reader's private ssh key. */
  readonly laptopKey: string;
  /** All that the server for ntfy has received. */
  messages(): Promise<string>;
}

/** Starts it all, until the end of the test. */
export async function startHomelab(t: Test): Promise<Homelab> {
  const disk = await loopDisk('xfs', 262_144);
  const nas = await loopDisk('ext4', 8_192);
  const removeDisks = () => Promise.all([disk.remove(), nas.remove()]);
  const device = (await tool('findmnt', '--noheadings', '--output=MAJ:MIN', nas.path)).trim();

  const tls = { key: join(disk.path, 'key.pem'), certificate: join(disk.path, 'certificate.pem') };
  const subject = ['-subj', `/CN=${NTFY}`, '-addext', `subjectAltName=DNS:${NTFY}`];
  await must(['openssl', 'req', '-x509', '-noenc', '-keyout', tls.key, '-out', tls.certificate, ...subject]);
  const certificate = await readFile(tls.certificate, 'utf8');

  const files: Record<string, Files> = {};
  for (const number of [1, 2, 3]) files[`n${number}`] = await hostFiles(number, device, certificate);
  const directory = join(disk.path, 'lab');
  await mkdir(directory);
  const lab = await Lab.start({ directory, nixos: true, configuration: CONFIGURATION, files }).catch(
    async (error: unknown) => {
      await removeDisks();
      throw error;
    },
  );
  t.teardown(() => lab.destroy().finally(removeDisks));

  await must([...lab.enter(), 'ip', 'address', 'add', `${LAN}.1/24`, 'dev', 'lab']);
  startRouter(lab, LAN);
  const log = join(disk.path, 'messages');
  const [nsenter, ...inLab] = lab.enter();
  // It ends with the lab's processes.
  const server = [process.execPath, '-e', NTFY_SERVER, tls.key, tls.certificate, log];
  spawn(nsenter, [...inLab, '--pid', ...server], { stdio: 'ignore' }).unref();
  const laptopKey = join(disk.path, 'laptop');
  await moveIn(lab, laptopKey);
  return { lab, laptopKey, messages: () => readFile(log, 'utf8') };
}
