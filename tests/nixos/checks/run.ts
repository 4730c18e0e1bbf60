/**
 * Runs the scripts of the flake's NixOS tests on container hosts with the double of NixOS, each in a new lab:
 * `node tests/nixos/checks/run.ts [CHECK...]`. Needs Python 3, curl and pgrep.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { until } from '../../e2e/until.ts';
import { type Deployed, prepare as prepareDeploy } from '../../hosts/deploys/deploy.ts';
import type { Host } from '../../hosts/host.ts';
import { CHECKOUT, PACKAGE } from '../../hosts/host-root.ts';
import { Lab } from '../../hosts/lab.ts';
import { giveFlake } from '../../hosts/own-data/wiki.ts';
import type { Settings } from '../settings.ts';
import { SWITCHING_SYSTEMS, TABLE_FILE } from '../switching.ts';
import { CHECKS, type CheckHost, evaluate, evaluateCheck } from './evaluate.ts';

/** The checks whose configurations need nixpkgs. */
const IMITATED: Readonly<Record<string, () => Trial>> = { switching: switchingTrial, microvms: microvmsTrial };
const RUNNABLE = [...CHECKS, ...Object.keys(IMITATED)];
const PATIENT = { timeoutMs: 900_000 };

/** A call of a method of `Machine` in driver.py. */
interface Request {
  readonly host: string;
  readonly verb: 'execute' | 'start' | 'crash' | 'block' | 'unblock' | 'wait_for_shutdown';
  readonly command: string;
}

/** n3xd's unit as the NixOS module makes it without microvm.nix's host module. */
function daemonUnit({ joinTokenFile, environment }: CheckHost): string {
  const options = JSON.stringify({
    n3x: PACKAGE,
    path: ['/run/current-system/sw', '/usr'],
    joinTokenFile,
    environment: { NIX_REMOTE: 'daemon', ...environment },
  });
  const service = `import ${CHECKOUT}/nix/service.nix (builtins.fromJSON ${JSON.stringify(options)})`;
  return `${evaluate(`(${service}).files."n3xd.service"`)}[Service]\nX-StopIfChanged=false\n`;
}

/** The same host in the terms of the double. */
function settingsOf(host: CheckHost): Settings {
  const lines = Object.entries(host.settings).flatMap(([table, keys]) =>
    Object.entries(keys).map(([key, value]) => `${table}.${key} = ${JSON.stringify(value)}`),
  );
  // The NixOS module sets the user. Hosts of the lab have the units of microvm.nix, and hosts of the checks do not.
  const toml = [...lines, 'nix.user = "n3x-nix"', 'microvm.supervisor = "direct"', ''].join('\n');
  const units: Record<string, string | null> = { 'n3xd.service': host.hasDaemon ? daemonUnit(host) : null };
  if (!host.hasModule) units['n3x-rollout-boot.service'] = null;
  for (const [service, command] of Object.entries(host.services)) {
    units[`${service}.service`] = `[Service]\nExecStart=${command}\n[Install]\nWantedBy=multi-user.target\n`;
  }
  return {
    units,
    etc: { ...host.etc, 'n3x/n3xd.toml': toml },
    kernelParams: host.kernelParams,
    faults: host.hasAddress ? [] : ['no-network'],
  };
}

/** Installs the configuration of a host, builds its next system, and powers it off. */
async function install(lab: Lab, name: string, wanted: CheckHost): Promise<void> {
  const host = lab.host(name);
  // It gets the store path that the settings name.
  await host.must(['nix-store', '--add', `${PACKAGE}/lib/n3x/examples/tiny-guest`], PATIENT);
  if (wanted.next !== null) {
    const flake = await lab.configuration(`${name}-next`, settingsOf(wanted.next));
    const system = `${flake}#nixosConfigurations.${name}.config.system.build.toplevel`;
    await host.must(['nix', 'build', system, '--out-link', '/etc/next-system'], PATIENT);
  }
  const flake = await lab.configuration(name, settingsOf(wanted));
  await host.must(['nixos-rebuild', 'boot', '--flake', flake], PATIENT);
  await host.powerOff();
}

/** Does what the script asks for. `boots` has the id of each host's boot at its last `start`. */
async function serve(host: Host, { verb, command }: Request, boots: Map<Host, string>): Promise<unknown> {
  const bootId = (): Promise<string> => host.must(['cat', '/proc/sys/kernel/random/boot_id']);
  switch (verb) {
    case 'execute': {
      const result = await host.run(['bash', '-euo', 'pipefail', '-c', command], PATIENT);
      process.stderr.write(result.stderr);
      return result;
    }
    case 'start':
      await ((await host.isOn()) ? host.up() : host.boot());
      boots.set(host, await bootId());
      return undefined;
    case 'crash':
      return host.crash();
    case 'block':
    case 'unblock':
      return host.cable(verb === 'unblock');
    case 'wait_for_shutdown':
      // A container that reboots starts again by itself.
      return until(`${host.name} reboots`, PATIENT.timeoutMs, async () => (await bootId()) !== boots.get(host));
  }
}

/** A check as the lab runs it. */
interface Trial {
  readonly script: string;
  /** The names of the hosts in the script, in the order of those of the lab. */
  readonly names: readonly string[];
  prepare(lab: Lab): Promise<void>;
}

function trialOf(check: string): Trial {
  const { script, hosts } = evaluateCheck(check);
  const prepare = async (lab: Lab) => {
    for (const [name, wanted] of Object.entries(hosts)) await install(lab, name, wanted);
  };
  return { script, names: Object.keys(hosts), prepare };
}

/** The check `switching`. Its configuration needs nixpkgs, so the double makes the specialisations from the same table. */
function switchingTrial(): Trial {
  const script = String(
    evaluate(`(import ${CHECKOUT}/nix/checks/switching.nix { lib = { }; pkgs = { }; }).testScript`),
  );
  const prepare = async (lab: Lab) => {
    const flake = await lab.configuration('switching', { specialisations: await lab.systems('n1', SWITCHING_SYSTEMS) });
    await lab.host('n1').must(['nixos-rebuild', 'boot', '--flake', flake], PATIENT);
    await lab.host('n1').reboot();
  };
  // An evaluation copies nothing into the store.
  return { script: script.replace(/\/nix\/store\/\w+-switching\.json/, TABLE_FILE), names: ['machine'], prepare };
}

/** The check `microvms`, with the units of microvm.nix and the guest of `tests/hosts/deploys`. */
function microvmsTrial(): Trial {
  const script = evaluate(`(import ${CHECKOUT}/nix/checks/microvms.nix { lib = { }; microvm = null; }).testScript`);
  const prepare = async (lab: Lab) => {
    const host = lab.host('n1');
    await giveFlake(host);
    const managed = (wiki: Deployed['blocks'][string]) =>
      prepareDeploy(host, { n3x: 'manageMicrovms', init: true, blocks: { wiki } });
    const specialisations = await lab.systems('n1', {
      managed: await managed({ version: 1 }),
      good: await managed({ version: 2 }),
      bad: await managed({ version: 3, fails: true }),
    });
    const alone = await prepareDeploy(host, { n3x: 'none', blocks: { wiki: { version: 1 } } });
    const flake = await lab.configuration('microvms', { ...alone, specialisations });
    await host.must(['nixos-rebuild', 'boot', '--flake', flake], PATIENT);
    await host.reboot();
  };
  return { script: String(script), names: ['machine'], prepare };
}

/** Whether the script of a check passes, and no VM ran twice meanwhile. */
async function passes(check: string): Promise<boolean> {
  const { script, names, prepare } = IMITATED[check]?.() ?? trialOf(check);
  const lab = await Lab.start({ hosts: names.length, nixos: true });
  try {
    await prepare(lab);
    const driver = join(import.meta.dirname, 'driver.py');
    const python = spawn('python3', [driver, script, ...names], { stdio: ['pipe', 'pipe', 'inherit'] });
    await once(python, 'spawn');
    const ended = once(python, 'exit');
    const boots = new Map<Host, string>();
    let last = '';
    for await (const line of createInterface({ input: python.stdout })) {
      const request = JSON.parse(line) as Request;
      if (line !== last) console.error(`${request.host}: ${request.command || request.verb}`);
      last = line;
      const host = lab.host(`n${names.indexOf(request.host) + 1}`);
      python.stdin.write(`${JSON.stringify((await serve(host, request, boots)) ?? null)}\n`);
    }
    await ended;
    for (const violation of lab.watch.violations) console.error(violation);
    return python.exitCode === 0 && lab.watch.violations.length === 0;
  } finally {
    await lab.destroy();
  }
}

const asked = process.argv.length > 2 ? process.argv.slice(2) : RUNNABLE;
const unknown = asked.find((check) => !RUNNABLE.includes(check));
if (unknown !== undefined) {
  console.error(`the lab cannot run '${unknown}': name some of ${RUNNABLE.join(', ')}`);
  process.exit(2);
}
for (const check of asked) {
  const began = performance.now();
  const hasPassed = await passes(check);
  console.log(`${check}: ${hasPassed ? 'passed' : 'FAILED'} after ${Math.round((performance.now() - began) / 1000)} s`);
  if (!hasPassed) process.exitCode = 1;
}
