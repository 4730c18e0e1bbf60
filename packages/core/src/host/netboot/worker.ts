/**
 * The worker of a boot server. It builds boot images and the systems to install, serves them while a machine may ask
 * for one, and fails an install whose installer stops reporting.
 */

import type { BackoffLimits } from '../../base/backoff.ts';
import type { InstallReport } from '../../machine/netboot/commands.ts';
import { isBootServer, isDiscovering } from '../../machine/netboot/images.ts';
import { same } from '../../machine/state/difference.ts';
import { clip } from '../../machine/state/transaction.ts';
import type { BootImage, BuiltImage, ImageHolder } from '../../model/netboot/boot-image.ts';
import { configurationsOf, INSTALLER_SILENCE_MS, type Install, isInstalling } from '../../model/netboot/install.ts';
import type { DriverInput } from '../../ports/driver-input.ts';
import type { NetbootAction, NetbootBuild, NetbootOutcome } from '../../ports/netboot.ts';
import { Attempts } from '../attempts.ts';
import { type Schedule, type WholeTurn, Worker } from '../worker.ts';

/** The minimum and maximum back-off in ms after a failed build. */
const RETRY: BackoffLimits = [5_000, 600_000];
/** Attempts to fetch what an install needs, before it fails. */
const INSTALL_ATTEMPTS = 3;
/** Time in ms between two checks that the host still serves, and at which address. */
const SERVE_MS = 10_000;

/** Returns the build for a boot image or an install. `root` names the Nix GC root that keeps the result. */
function buildOf(one: BootImage | Install): NetbootBuild {
  const { name, flake } = one;
  if (one.kind === 'bootimage')
    return { type: 'image', root: `image.${name}`, flake, configurations: one.configurations };
  return { type: 'install', root: `install.${name}`, flake, configurations: configurationsOf(name, one.class) };
}

/** Identifies the request that a build is for, so that a new request does not reuse an earlier outcome. */
function requestIdOf(one: BootImage | Install): string {
  return String(one.kind === 'bootimage' ? one.askedIndex : one.createdIndex);
}

/** Serves even from a stale state, because netboot hosts may be the missing part of a quorum. */
export class NetbootWorker extends Worker<'netboot', NetbootAction, WholeTurn> {
  protected override readonly schedule: Schedule = {
    needs: 'netboot',
    runsAlways: true,
    settles: true,
    revision: (state) => state.table('bootimage').version + state.table('install').version,
  };
  /** The last build of each root. */
  readonly #builds = new Attempts<{ readonly outcome: NetbootOutcome }>(RETRY);
  #building: { readonly token: number; readonly root: string; readonly purpose: string } | undefined;
  #lastServe: { readonly action: NetbootAction; readonly outcome: NetbootOutcome; readonly atMs: number } | undefined;
  /** When each accepted installer was last heard, by its key. */
  #lastHeardMs = new Map<string, number>();

  override handle(input: DriverInput, nowMs: number): void {
    if (input.type === 'installerHeard' && this.#lastHeardMs.has(input.peerId))
      this.#lastHeardMs.set(input.peerId, nowMs);
    if (input.type !== 'netbootDone') return;
    const action = this.ended(input.token);
    const { outcome } = input;
    if (action?.type === 'serve') this.#lastServe = { action, outcome, atMs: nowMs };
    if (this.#building?.token !== input.token) return;
    const retriable = outcome.type === 'failure' && outcome.retriable;
    this.#builds.record(this.#building.root, this.#building.purpose, nowMs, { outcome, retriable });
    this.#building = undefined;
  }

  protected reconcile({ state, current, nowMs, wallMs }: WholeTurn): void {
    const self = state.host(this.host.id);
    const images = [...state.table('bootimage').all()];
    const installs = [...state.table('install').all()].filter((one) => one.hostId === self?.id && isInstalling(one));
    if (images.length + installs.length > 0) this.runAgain();
    const isServer = self !== undefined && isBootServer(self);
    // A boot server needs the systems of hosts that boot from the network (they have a `toplevel`), and each installer
    // while unknown machines may get it.
    const needed = images.filter((one) => isServer && (one.toplevel !== undefined || isDiscovering(one, wallMs)));
    const roots = [...installs, ...images].map((one) => buildOf(one).root);
    const isOn = needed.some((image) => image.toplevel !== undefined || this.#ownBuild(image) !== undefined);
    // Pass the roots to keep only if the state is current. A stale state may lack an image that the log says this host
    // holds.
    this.#serve({ type: 'serve', isOn, roots: current ? roots : undefined }, nowMs);
    if (!current) return;
    this.#builds.forget((root) => !roots.includes(root));
    this.#lastHeardMs = new Map(installs.map(({ peerId }) => [peerId, this.#lastHeardMs.get(peerId) ?? nowMs]));
    for (const install of installs) {
      const { name, createdIndex } = install;
      const report = this.#installReport(install, nowMs);
      if (report) this.host.offer(`installReport/${name}`, { type: 'installReport', name, createdIndex, report });
    }
    for (const image of needed) {
      const { name, askedIndex } = image;
      const holder = this.#holderToReport(image);
      if (holder === undefined || same(holder, this.#recordedHolder(image))) continue;
      this.host.offer(`bootImageReport/${name}`, { type: 'bootImageReport', name, askedIndex, holder });
    }
    const unbuilt = needed.filter((image) => this.#ownBuild(image) === undefined);
    this.#build([...installs.filter(({ step }) => step === 'building'), ...unbuilt], nowMs);
  }

  /** Starts the `serve` action if its settings have changed, or if the periodic check is due. */
  #serve(action: NetbootAction & { type: 'serve' }, nowMs: number): void {
    if (this.lanes(({ type }) => type).has('serve')) return;
    const isDue = action.isOn && nowMs - (this.#lastServe?.atMs ?? 0) >= SERVE_MS;
    if (isDue || !same(action, this.#lastServe?.action)) this.begin(this.host.ports.netboot, action);
  }

  /** Runs one build at a time: cancels the running one if it is no longer wanted, or starts the next that is due. */
  #build(wanted: readonly (BootImage | Install)[], nowMs: number): void {
    const { netboot } = this.host.ports;
    const all = wanted.map((one) => ({ ...buildOf(one), purpose: requestIdOf(one) }));
    const now = this.#building;
    if (now !== undefined) {
      if (!all.some(({ root, purpose }) => root === now.root && purpose === now.purpose)) netboot?.cancel(now.token);
      return;
    }
    const next = all.find(({ root, purpose }) => !this.#builds.isWaiting(root, purpose, nowMs));
    this.#building = next && { ...next, token: this.begin(netboot, next) };
  }

  /** Returns the report that is due for an install: `ready` once it is built, or `failed`. */
  #installReport(install: Install, nowMs: number): InstallReport | undefined {
    const failed = (message: string): InstallReport => ({ step: 'failed', message: clip(message, 1024) });
    if (nowMs - (this.#lastHeardMs.get(install.peerId) ?? nowMs) > INSTALLER_SILENCE_MS)
      return failed('its installer does not answer: if the machine has restarted, accept its new code');
    const { outcome, attempts = 0 } = this.#builds.of(buildOf(install).root, requestIdOf(install)) ?? {};
    if (install.step !== 'building') return undefined;
    if (outcome?.type === 'failure' && (!outcome.retriable || attempts >= INSTALL_ATTEMPTS))
      return failed(outcome.message);
    if (outcome?.type !== 'install') return undefined;
    // The machine's disks were checked against the layout that the install had when it was accepted.
    if (!same(outcome.layout, install.layout))
      return failed('the disk layout has changed since the machine was accepted: accept it again');
    return { step: 'ready', built: outcome.built };
  }

  /** Returns this host's entry among the image's holders in the state. */
  #recordedHolder({ holders }: BootImage): ImageHolder | undefined {
    return holders.find(({ hostId }) => hostId === this.host.id);
  }

  /**
   * Returns this host's build of the image. A build that the log names is ignored if it is missing, as after a restore
   * on a new disk.
   */
  #ownBuild(image: BootImage): BuiltImage | undefined {
    const { root } = buildOf(image);
    const served = this.#lastServe?.outcome;
    const outcome = this.#builds.of(root, requestIdOf(image))?.outcome;
    if (outcome?.type === 'image') return outcome.built;
    return served?.type === 'serve' && served.missing?.includes(root) ? undefined : this.#recordedHolder(image)?.built;
  }

  /**
   * Returns the entry that this host should have among the image's holders. Undefined while there is nothing to report.
   */
  #holderToReport(image: BootImage): ImageHolder | undefined {
    const { id: hostId } = this.host;
    const outcome = this.#builds.of(buildOf(image).root, requestIdOf(image))?.outcome;
    const built = this.#ownBuild(image);
    // Without a build, report the failure if there is one, or else empty an entry that the log still has.
    if (built === undefined)
      return outcome?.type === 'failure'
        ? { hostId, problem: clip(outcome.message, 1024) }
        : this.#recordedHolder(image) && { hostId };
    if ((image.toplevel ?? built.toplevel) !== built.toplevel)
      return { hostId, problem: 'its flake gives another system there: use a flake that is the same on all hosts' };
    const served = this.#lastServe?.outcome;
    if (served?.type === 'failure') return { hostId, built, problem: clip(served.message, 1024) };
    return served?.type === 'serve' && served.url !== undefined ? { hostId, built, url: served.url } : undefined;
  }
}
