/** A cluster for tests of installs and of netboot. */

import { chooseBoot } from '../../host/netboot/boot-choice.ts';
import type { Command } from '../command.ts';
import type { CommandResult } from '../command-result.ts';
import type { RolloutReport } from '../rollout/commands.ts';
import { SAMPLE_START_MS, sampleFacts, sampleSettings } from '../sample.ts';
import { sampleRolloutSpec } from '../sample-rollout.ts';
import { JudgedCluster } from '../test-judged.ts';
import type { InstallReport, NetbootCommand } from './commands.ts';
import { SAMPLE_INSTALL, SAMPLE_LAYOUT, sampleMachine, sampleStorePath } from './sample.ts';

/** The MAC of the new machine. */
export const SAMPLE_MAC = '02:00:00:00:00:01';
const secretHash = 'ab'.repeat(32);
const ID = 'f'.repeat(16);

/** n2 is a boot server. The new machine has the key `key` and the disks A and B, and becomes n3. */
export class NetbootCluster extends JudgedCluster {
  /** Types of the commands that have changed something. */
  readonly effects = new Set<string>();

  constructor() {
    super();
    this.join('n2', { facts: { features: ['netboot'] } });
    this.members([1], [2]);
  }

  override apply(command: Command): CommandResult {
    const result = super.apply(command);
    if (result.ok && result.changed) this.effects.add(command.type);
    return result;
  }

  accept(changes: Partial<NetbootCommand<'installAccept'>> = {}): CommandResult {
    return this.apply({
      type: 'installAccept',
      name: 'n3',
      peerId: 'key',
      hostId: 2,
      flake: 'path:/infra',
      class: 'edge',
      role: 'agent',
      layout: SAMPLE_LAYOUT,
      wipe: { main: 'A' },
      files: {},
      machine: sampleMachine([{ serial: 'A' }, { serial: 'B' }]),
      ...changes,
    });
  }

  report(step: InstallReport['step'], id = ID): CommandResult {
    const reports = {
      ready: { step: 'ready', built: SAMPLE_INSTALL },
      writing: { step: 'writing', id, secretHash },
      installed: { step: 'installed' },
      failed: { step: 'failed', message: 'no' },
    } as const;
    const createdIndex = this.state.table('install').get('n3')?.createdIndex ?? 0;
    return this.apply({ type: 'installReport', name: 'n3', createdIndex, report: reports[step] });
  }

  /** n2 has built all images. An installer is system 0. */
  serve(): void {
    for (const { name, askedIndex, toplevel = sampleStorePath(0) } of [...this.state.table('bootimage').all()]) {
      const built = {
        path: toplevel,
        system: 'x86_64-linux',
        toplevel,
        params: '',
        sha256: { kernel: secretHash, initrd: secretHash },
      } as const;
      this.apply({
        type: 'bootImageReport',
        name,
        askedIndex,
        holder: { hostId: 2, built, url: 'http://10.0.0.2:7424' },
      });
    }
  }

  joinWithToken(peerId = 'key', name = 'n3'): CommandResult {
    const self = { uid: name, addresses: [], settings: sampleSettings(), facts: sampleFacts({ features: ['nixos'] }) };
    return this.apply({ type: 'hostJoin', tokenId: ID, secretHash, peerId, name, ...self });
  }

  /** What the machine gets, as n3xd's HTTP server decides it: the digit of a system, or `disk`. */
  boot(hasQuorum = true, laterMs = 0): string | undefined {
    const choice = chooseBoot(
      this.state,
      SAMPLE_MAC,
      'x86_64-linux',
      SAMPLE_START_MS + this.state.index * 1000 + laterMs,
    );
    if (choice.type === 'disk') return 'disk';
    const trial = choice.type === 'host' && hasQuorum ? choice.trial : undefined;
    return (trial && this.apply(trial.command).ok ? trial : choice).from[0]?.built.toplevel['/nix/store/'.length];
  }

  /** Makes n3 a netboot host with system 1. */
  installNetboot(): void {
    this.accept({ layout: { ...SAMPLE_LAYOUT, netboots: true } });
    this.report('ready');
    this.serve();
    this.report('writing');
    this.joinWithToken();
    this.members([1], [2, 3]);
  }

  /** Starts a rollout for which n3 has built a system. */
  rollOut(from: number, to: number) {
    const name = `to${to}`;
    const createdIndex = this.apply({
      type: 'rolloutCreate',
      name,
      spec: sampleRolloutSpec(),
      hosts: ['n3'],
      plan: false,
    }).index;
    const report = (one: RolloutReport) =>
      this.apply({ type: 'rolloutReport', name, createdIndex, hostId: 3, report: one });
    report({
      type: 'built',
      from: sampleStorePath(from),
      to: sampleStorePath(to),
      way: 'reboot',
      changes: '',
      unchanged: false,
    });
    const control = { type: 'rolloutControl', name, createdIndex } as const;
    return {
      report,
      begin: () => this.apply({ ...control, step: { type: 'begin', hostId: 3, lost: [] } }),
      finish: () => this.apply({ ...control, step: { type: 'finish' } }),
    };
  }
}

/** Uses every command of netboot. Returns the types of the commands that had an effect. */
export function playNetboot(): ReadonlySet<string> {
  const lab = new NetbootCluster();
  lab.apply({ type: 'discoveryStart', name: 'installer', flake: 'path:/infra', locked: 'path:/infra', forMs: 1 });
  lab.apply({ type: 'discoveryStop' });
  lab.accept();
  lab.apply({ type: 'installCancel', name: 'n3' });
  lab.installNetboot();
  const { begin } = lab.rollOut(1, 2);
  lab.serve();
  lab.apply({ type: 'bootTrialAsk', hostId: 3, token: begin().index });
  lab.boot();
  return lab.effects;
}
