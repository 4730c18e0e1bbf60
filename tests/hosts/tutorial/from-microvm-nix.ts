/** The page docs/start/from-microvm-nix.md, and the home of its reader: a guest on the LAN, three hosts and a NAS. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Test } from 'tap';
import { ROOT, read } from '../../architecture/sources.ts';
import { loopDisk } from '../../compliance/pools/loop-disk.ts';
import { until } from '../../e2e/until.ts';
import type { Deployed } from '../deploys/deploy.ts';
import { lanBridge, SHELL_PAGE } from '../homelabs/homelab.ts';
import type { Host } from '../host.ts';
import { CHECKOUT } from '../host-root.ts';
import { Lab } from '../lab.ts';
import { DIRECTORY, FLAKE, filesOf, giveFlake, STEP_MS, sh } from '../own-data/wiki.ts';
import { must, run } from '../run-command.ts';

const ADDRESS = '10.77.0.100';
const MAC = '02:00:00:00:00:01';
/** The folder of n1 that the guest has as /var/lib/wiki. */
export const SHARE = `${DIRECTORY}/persist`;
/** The guest's credential, on n1 and in the guest. */
export const SECRET = { host: '/run/secrets/wiki', guest: '/sys/firmware/qemu_fw_cfg/by_name/opt/token/raw' };

/** The output of a program on this machine. It must succeed. */
async function outputOf(command: readonly [string, ...string[]]): Promise<string> {
  const { code, stdout, stderr } = await run(command, { timeoutMs: STEP_MS });
  if (code !== 0) throw new Error(`${command.join(' ')}: exit ${code}: ${stderr || stdout}`);
  return stdout;
}

/** The reader's block in `microvm.vms`, which also has an image at /var. */
export function wiki(preStart = ''): Deployed['blocks'] {
  const microvm = {
    preStart,
    kernelParams: ['tiny.login', `lab.network=${MAC}|${ADDRESS}/24`],
    interfaces: [{ type: 'tap', id: 'vm-wiki', mac: MAC }],
    shares: [{ proto: 'virtiofs', tag: 'wiki', source: SHARE, mountPoint: '/var/lib/wiki' }],
    credentialFiles: { token: SECRET.host },
    qemu: { extraArgs: ['-fw_cfg', `name=opt/token,file=${SECRET.host}`] },
  };
  return { wiki: { version: 1, microvm } };
}

/** Starts the hosts, until the end of the test. Only n1 knows the guest's tap, and the others call their bridge differently. */
export async function startHosts(t: Test, hosts = 3): Promise<Lab> {
  const nas = await loopDisk('ext4', 1_024);
  const mounted = { '/mnt/nas': nas.path };
  const lab = await Lab.start({
    hosts,
    nixos: true,
    files: { n1: lanBridge('br-lan', 1, 'vm-wiki'), n2: lanBridge('lan0', 2), n3: lanBridge('lan0', 3) },
    folders: { n1: mounted, n2: mounted, n3: mounted },
  }).catch(async (error: unknown) => {
    await nas.remove();
    throw error;
  });
  t.teardown(() => lab.destroy().finally(nas.remove));
  for (const host of lab.hosts) {
    await giveFlake(host);
    await host.write({
      ...filesOf(`${CHECKOUT}/examples/tiny-guest`, `${FLAKE}/tiny`),
      'srv/page.sed': `/^uid=/i ${SHELL_PAGE}\n/^ip link set lo up/i networks=$(value lab.network)\n`,
    });
    await sh(
      host,
      `cd ${FLAKE}/tiny; sed -i -f /srv/page.sed guest-init.sh; sed -i 's/for wanted in /&qemu_fw_cfg /' microvm-run.sh`,
    );
  }
  return lab;
}

/** Installs a secret as sops-nix does, without a line break at its end. */
export const giveSecret = (host: Host, path: string, value: string, owner = 'root') =>
  sh(host, `mkdir -p -m 751 /run/secrets; printf %s '${value}' >${path}; chown ${owner} ${path}; chmod 400 ${path}`);

/** Runs a script in the guest, from another machine on the LAN. Waits until the guest answers at its address. */
export async function askGuest(lab: Lab, script: string): Promise<string> {
  const curl = ['curl', '-sf', '--noproxy', '*', '--connect-timeout', '2', '-m', '20', '-d', script];
  const answer = await until('the guest answers', 2 * STEP_MS, () =>
    outputOf([...lab.enter(), ...curl, `http://${ADDRESS}/cgi-bin/sh`]),
  );
  // The first line is the client's address.
  return answer.trim().split('\n').slice(1).join('\n');
}

/** What the page has the reader type, in its order: blocks of Nix, lines of sh, and n3xctl's commands in sentences. */
export class Page {
  readonly left = [
    ...read('docs/start/from-microvm-nix.md').matchAll(/^```(\w*)\n(.*?)\n```$|`(n3xctl [^`]+)`/gms),
  ].flatMap(([, language, block = '', inline]) => inline ?? (language === 'nix' ? block : block.split('\n')));

  /** Takes the next piece. Throws if it lacks these words, so that none is skipped. */
  next(words: string): string {
    const piece = this.left.shift();
    if (!piece?.includes(words)) throw new Error(`the page goes on with "${piece}", not with "${words}"`);
    return piece;
  }
}

/** The reader's Git repository, on a machine with a clone of this working tree in ~/n3x. */
export class Repository {
  readonly #home: string;
  #module = '';

  private constructor(home: string) {
    this.#home = home;
  }

  static async make(t: Test): Promise<Repository> {
    const home = await mkdtemp(join(tmpdir(), 'n3x-reader-'));
    t.teardown(() => rm(home, { recursive: true }));
    await writeFile(join(home, '.gitconfig'), '[user]\nname = alice\nemail = alice@example.org\n[gc]\nauto = 0\n');
    await must(['git', 'init', '-q', join(home, 'hosts')]);
    const repository = new Repository(home);
    await repository.type(`echo {} >flake.nix; git add .; git commit -qm hosts
      git init -q -b main ~/n3x; cd ~/n3x; git --work-tree='${ROOT}' add .; git commit -qm n3x`);
    return repository;
  }

  /** Runs a script in its top folder. */
  type(script: string): Promise<string> {
    return outputOf(['env', `HOME=${this.#home}`, 'bash', '-ec', `cd ~/hosts; ${script}`]);
  }

  /** Writes n3x.nix. Later calls add lines to it. */
  async write(text: string): Promise<void> {
    this.#module = this.#module === '' ? text : this.#module.replace(/\}$/, () => `${text}\n}`);
    await writeFile(join(this.#home, 'hosts/n3x.nix'), this.#module);
  }

  /** Evaluates n3x.nix, and the lines that only one host has. */
  async evaluate(own = ''): Promise<Omit<Deployed, 'blocks'>> {
    const expression = `let
      module = import ${this.#home}/hosts/n3x.nix { pkgs = { }; };
      inherit (module.services) n3x;
    in
    assert builtins.all builtins.pathExists module.imports && n3x.enable;
    {
      n3x = if n3x.manageMicrovms then "manageMicrovms" else "enable";
      init = n3x.manageMicrovms;
      collection = n3x.collection or { } // { ${own} }.services.n3x.collection or { };
    }`;
    return JSON.parse(await outputOf(['nix-instantiate', '--eval', '--strict', '--json', '-E', expression]));
  }
}
