/** Simulates network installs: machines that lose power and change disks, and an admin who accepts and rejects them. */

import type { Random } from '@n3x/core/base/random';
import { commandForInstaller, orderFor } from '@n3x/core/host/netboot/messages';
import type { LoopInput } from '@n3x/core/loop/input';
import { joinRefusal } from '@n3x/core/machine/host/host';
import type { NetbootCommand } from '@n3x/core/machine/netboot/commands';
import { SAMPLE_INSTALL, SAMPLE_LAYOUT } from '@n3x/core/machine/netboot/sample';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { isInstalling } from '@n3x/core/model/netboot/install';
import type { NetbootOutcome, NetbootPort } from '@n3x/core/ports/netboot';
import { ACCEPTED_KEYS, InstallChecker } from '../checkers/installs.ts';
import type { Trace } from '../trace/trace.ts';
import { SIMULATED_FACTS } from '../world/host-facts.ts';
import { Violation } from '../world/observer.ts';
import { BOOT_SERVERS, type InstallerWorld, SimulatedInstaller } from '../world/simulated-installer.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';
import type { WorkloadFeature } from './parts.ts';

const MACHINE_COUNT = 4;
/** All tokens have this secret. */
const SECRET_HASH = 'a'.repeat(64);

type AdminRequest = NetbootCommand<'installAccept' | 'installCancel'>;

/** What a run needs to exercise and check installs of new machines. */
export class InstallFeature implements WorkloadFeature {
  readonly checker = new InstallChecker();
  readonly #world: () => World;
  readonly #state: () => ClusterState | undefined;
  readonly #random: Random;
  #machines: SimulatedInstaller[] = [];
  #admin: SimulatedUsers<AdminRequest> | undefined;
  #reportCount = 0;

  constructor(world: () => World, state: () => ClusterState | undefined, random: Random) {
    this.#world = world;
    this.#state = state;
    this.#random = random;
  }

  around(planted: Tampering): Tampering {
    return {
      ...planted,
      ports: (host, ports, deliver) => {
        const withNetboot = BOOT_SERVERS.includes(host.name) ? { ...ports, netboot: this.#port(deliver) } : ports;
        return planted.ports?.(host, withNetboot, deliver) ?? withNetboot;
      },
    };
  }

  start(trace: Trace): void {
    const world: InstallerWorld = {
      after: (delayMs, run) => this.#world().timeline.after(delayMs, run),
      report: (...all) => this.#answerReport(...all),
      wiped: (...all) => this.checker.wiped(...all),
      booted: (...all) => this.#checkJoinToken(...all),
    };
    // Each MAC address is reported by two machines.
    this.#machines = Array.from(
      { length: MACHINE_COUNT },
      (_, at) => new SimulatedInstaller(`m${at}`, `02:00:00:00:00:0${at % 2}`, world, this.#random.fork(`m${at}`)),
    );
    this.#admin = new SimulatedUsers(this.#world(), this.#random, trace, {
      name: 'installs',
      pauseMs: 200,
      choose: (state, _through, pick) => this.#choose(state, pick),
      text: ({ type, name }) => `asks for ${type} of ${name}`,
    });
    this.#admin.start();
  }

  finish(): void {
    this.#admin?.finish();
    for (const machine of this.#machines) machine.isFlaky = false;
  }

  /**
   * Returns why an install has not finished, or undefined. It ignores the installs of machines that have restarted
   * since, because those take longer to fail than a run has to settle.
   */
  whyNotSettled(state: ClusterState): string | undefined {
    const isAlive = (peerId: string) => this.#machines.some((one) => one.peerId === peerId);
    const unfinished = [...state.table('install').all()].find(
      (one) => isInstalling(one) && isAlive(one.peerId) && state.host(one.hostId)?.reachable,
    );
    return unfinished && `the install of ${unfinished.name} is still ${unfinished.step}`;
  }

  /**
   * Picks a machine, and at random reboots it, replugs its disks, or returns the admin's command to cancel or accept
   * its install.
   */
  #choose(state: ClusterState, pick: PickRandom): AdminRequest[] {
    const target = pick(this.#machines);
    const server = state.hostByName(pick(BOOT_SERVERS));
    const roll = this.#random.below(20);
    if (target === undefined || server === undefined) return [];
    const name = `new${this.#machines.indexOf(target)}`;
    const { peerId, machine } = target;
    if (roll < 2 && target.action !== undefined) this.checker.counts.installsCut++;
    if (roll < 2) target.boot();
    else if (roll < 5) target.replug();
    else if (roll === 5) return [{ type: 'installCancel', name }];
    if (roll < 12) return [];
    // The admin allows either no disk to be wiped, or the disk with the serial number `A`.
    const wipe = roll < 14 ? {} : { main: 'A' };
    const fixed = {
      type: 'installAccept',
      flake: 'sim:infra',
      role: 'agent',
      layout: SAMPLE_LAYOUT,
      files: {},
    } as const;
    return [{ ...fixed, name, peerId, machine, hostId: server.id, wipe }];
  }

  /** Returns a fake netboot port whose actions all succeed after a random delay. */
  #port(deliver: (input: LoopInput) => void): NetbootPort {
    return {
      cancel: () => undefined,
      perform: (token, { type }) => {
        const outcome: NetbootOutcome =
          type === 'serve'
            ? { type, url: undefined }
            : { type: 'install', built: SAMPLE_INSTALL, layout: SAMPLE_LAYOUT };
        this.#world().timeline.after(1 + this.#random.below(500), () =>
          deliver({ type: 'netbootDone', token, outcome }),
        );
      },
    };
  }

  /** Answers an installer's report at a boot server, as n3xd's `Desk` does. One answer in five is lost. */
  #answerReport(...[server, peerId, report, onAnswer]: Parameters<InstallerWorld['report']>): void {
    const host = this.#world().host(server);
    if (host?.loop === undefined || host.isStalled) return;
    host.input({ type: 'installerHeard', peerId });
    const id = (++this.#reportCount).toString(16).padStart(16, '0');
    const answer = (isGranted: boolean): void => {
      const order = host.loop && orderFor(host.loop.state, host.id, peerId);
      if (this.#random.below(5) === 0) return;
      this.#world().timeline.after(1 + this.#random.below(900), () => {
        if (isGranted) this.checker.granted(peerId);
        onAnswer({ order, grant: isGranted ? { token: id, files: {} } : undefined });
      });
    };
    const command = commandForInstaller(host.loop.state, peerId, report, () => ({ id, secretHash: SECRET_HASH }));
    if (command === undefined) answer(false);
    else
      host.command(`installer.${id}`, command, 5_000, (outcome) =>
        answer(
          outcome !== undefined &&
            outcome.type !== 'failure' &&
            outcome.result.ok &&
            outcome.result.values?.['tokenId'] === id,
        ),
      );
  }

  /**
   * Checks who may join with the token of a machine that has booted: only the machine itself, after its install has
   * finished, and never someone who has stolen the token.
   */
  #checkJoinToken(peerId: string, name: string, tokenId: string): void {
    const state = this.#state();
    if (state?.cluster === undefined) return;
    this.checker.counts.installsDone++;
    const isAccepted =
      state.table('install').get(name)?.step === 'installed' && state.table('install').get(name)?.peerId === peerId;
    for (const key of [peerId, 'thief']) {
      const applicant = { tokenId, secretHash: SECRET_HASH, peerId: key, name, facts: SIMULATED_FACTS };
      const mayJoin = joinRefusal(state, 0, applicant, state.cluster) === undefined;
      if (mayJoin !== (isAccepted && key === peerId))
        throw new Violation(ACCEPTED_KEYS, `${key} ${mayJoin ? 'may' : 'may not'} join with the token of ${name}`);
    }
  }
}
