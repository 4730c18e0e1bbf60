/** Observations that several checks share. Each is made once, on first use. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Host } from '@n3x/core/model/host/host';
import type { Vm } from '@n3x/core/model/vm/vm';
import type { Exec } from '../../../base/exec.ts';
import { exists } from '../../../base/files.ts';
import { readStored } from '../../../base/guarded-files.ts';
import { Layout } from '../../../drivers/microvm/layout.ts';
import { type RunnerFacts, readRunner } from '../../../drivers/microvm/runner.ts';
import { run } from '../../../drivers/network/programs.ts';
import { resolveSupervisor } from '../../../drivers/vm/supervise/supervisor-choice.ts';
import { callNix } from '../../../nix/nix-calls.ts';
import { findNixUser } from '../../../nix/nix-user.ts';
import { type CheckResult, shellWord } from './check-result.ts';
import { type Peers, probePeers } from './peers.ts';
import type { Subject } from './subject.ts';

/** A check of the doctor. It returns no result if it does not apply, and rejects if it cannot run. */
export type Check = (survey: Survey) => Promise<CheckResult[]> | CheckResult[];

/** A built microVM in the state directory, managed by n3x or not. */
export interface Guest extends RunnerFacts {
  readonly name: string;
  readonly runner: string;
  readonly isBooted: boolean;
  /** The script that starts its hypervisor. */
  readonly script: string;
}

const CALL_TIMEOUT_MS = 10_000;

function lazy<T>(work: () => Promise<T>): () => Promise<T> {
  let result: Promise<T> | undefined;
  return () => {
    result ??= work();
    return result;
  };
}

function parsePairs(text: string, line: RegExp): Map<string, string> {
  return new Map([...text.matchAll(line)].map(([, key = '', value = '']) => [key, value]));
}

/** One examination of a host. */
export class Survey {
  readonly subject: Subject;
  readonly layout: Layout;
  /** The record of this host in its cluster, and its VMs. */
  readonly host: Host | undefined;
  readonly vms: readonly Vm[];
  /** The command that opens the configuration. */
  readonly edit: string;

  constructor(subject: Subject) {
    const { config, running } = subject;
    this.subject = subject;
    this.layout = new Layout({ ...config.microvm, owner: undefined });
    this.host = running?.state?.host(running.local.hostId);
    this.vms = [...(running?.state?.vmsOnHost(this.host?.id) ?? [])];
    this.edit = this.change(config.file ?? '', `$EDITOR ${shellWord(config.file ?? '')}`);
  }

  /**
   * Returns the command that changes a file: `byHand`, or a `nixos-rebuild` if NixOS generates the file. Generated
   * files of /etc are read-only, and are listed in /etc/static.
   */
  change(file: string, byHand: string): string {
    const isGenerated =
      file.startsWith('/etc/') && existsSync(join(this.subject.root, file.replace('/etc/', 'etc/static/')));
    return isGenerated ? 'nixos-rebuild edit && nixos-rebuild switch' : byHand;
  }

  peers: () => Promise<Peers> = lazy(() => probePeers(this.subject));

  readonly hasSystemd = lazy(() => exists(join(this.subject.root, 'run/systemd/system')));

  /** Whether VMs run in the units of microvm.nix. */
  readonly hasUnits = lazy(async () => {
    const { running, config, exec } = this.subject;
    const { supervisor, stateDir } = config.microvm;
    const kind =
      running?.local.supervisor ??
      (await resolveSupervisor(supervisor, stateDir, { exec, booted: this.hasSystemd })).kind;
    return kind === 'systemd';
  });

  readonly guests = lazy(async () => {
    const guests: Guest[] = [];
    for (const name of await this.layout.names()) {
      const booted = await this.layout.readLink(name, 'booted');
      const runner = booted ?? (await this.layout.readLink(name, 'current'));
      if (runner === undefined) continue;
      const script = await readStored(`${runner}/bin/microvm-run`);
      guests.push({ ...(await readRunner(runner)), name, runner, script, isBooted: booted !== undefined });
    }
    return guests;
  });

  /** Nix's settings for the builds of n3xd. */
  readonly nixSettings = lazy(() => this.#nixSettings(this.subject.config.nix.extraConfig));
  /** Nix's settings without `nix.extra_config`. */
  readonly systemNixSettings = lazy(() => this.#nixSettings(''));

  async #nixSettings(extraConfig: string): Promise<Map<string, string>> {
    const { exec, config } = this.subject;
    const { code, stdout, spawnError } = await callNix(exec, { extraConfig }, '/', [config.nix.binary, 'show-config'], {
      timeoutMs: CALL_TIMEOUT_MS,
    });
    // Nix's own error quotes the setting, which may be a token.
    if (code !== 0) throw new Error(spawnError === undefined ? 'Nix does not accept its settings' : 'Nix is missing');
    return parsePairs(stdout, /^(\S+) = ?(.*)$/gm);
  }

  /** The output of a program that runs as the user who evaluates flakes. Rejects if it fails. */
  async runAsNixUser(argv: Parameters<Exec>[0]): Promise<string> {
    const { exec, config } = this.subject;
    const user = await findNixUser(config.nix.user ?? undefined);
    return await run((command, options) => callNix(exec, config.nix, '/', command, options, user), argv);
  }

  /** Properties of the units with these names or patterns. */
  async units(names: readonly string[], properties: string): Promise<Map<string, string>[]> {
    const text = await run(this.subject.exec, ['systemctl', 'show', `--property=Id,${properties}`, '--', ...names]);
    return text.split('\n\n').map((block) => parsePairs(block, /^(\w+)=(.*)$/gm));
  }

  /** Whether the cluster manages this VM here. */
  manages(name: string): boolean {
    return this.vms.some((vm) => vm.name === name);
  }

  /** The command that builds a VM again. */
  rebuild(name: string): string {
    return this.manages(name) || this.subject.running === undefined
      ? `n3xctl vm update ${name} --rebuild`
      : `microvm -u ${name}`;
  }
}
