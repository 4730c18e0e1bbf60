/** Which units a switch stops, reloads, restarts and starts, by the rules of NixOS's switch-to-configuration. */
import { appendFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type ActiveUnit, SCOPE } from './systemd.ts';
import { compare, dropIns, flag, isThere, locate, readUnit, type UnitFile } from './unit-file.ts';

const UNITS = `/etc/systemd/${SCOPE}`;
/** Directory of the lists of jobs. */
export const LISTS = `${SCOPE === 'user' ? process.env['XDG_RUNTIME_DIR'] : '/run'}/nixos`;
/** Targets that no switch may restart. */
const NEVER = new Set(['sysinit.target', 'basic.target', 'multi-user.target', 'graphical.target']);

/** Units for one kind of job. The list is on disk too, so that the next switch goes on where one was interrupted. */
export class JobList {
  readonly #file: string;
  readonly #isDry: boolean;
  readonly #units: Set<string>;

  constructor(name: string, isDry: boolean) {
    this.#file = `${LISTS}/${name}-list`;
    this.#isDry = isDry;
    this.#units = new Set(this.#read());
  }

  #read(): string[] {
    try {
      return readFileSync(this.#file, 'utf8')
        .split('\n')
        .filter((line) => line !== '');
    } catch {
      // No switch was interrupted.
      return [];
    }
  }

  get units(): string[] {
    return [...this.#units].sort();
  }

  has(unit: string): boolean {
    return this.#units.has(unit);
  }

  add(unit: string): void {
    this.#units.add(unit);
    if (!this.#isDry) appendFileSync(this.#file, `${unit}\n`);
  }

  delete(unit: string): void {
    if (!this.#units.delete(unit) || this.#isDry) return;
    writeFileSync(this.#file, this.units.map((one) => `${one}\n`).join(''));
  }

  /** Its jobs are over. */
  done(): void {
    rmSync(this.#file, { force: true });
  }
}

/** What a switch does to units. */
export class UnitChanges {
  readonly stop = new Set<string>();
  /** Changed, and left as they are. */
  readonly skip = new Set<string>();
  /** Started without a word about it. */
  readonly quiet = new Set<string>();
  readonly start: JobList;
  readonly restart: JobList;
  readonly reload: JobList;

  constructor(isDry: boolean) {
    this.start = new JobList('start', isDry);
    this.restart = new JobList('restart', isDry);
    this.reload = new JobList('reload', isDry);
  }

  /** Compares every unit that runs from a file of the old system with its file in `system`. `old`: the root of the old /etc. */
  collect(system: string, active: ReadonlyMap<string, ActiveUnit>, old = '/'): void {
    const next = join(system, UNITS);
    for (const [unit, { state, file }] of active) {
      if (!file.startsWith(UNITS)) continue;
      const { before, after } = locate(unit, join(old, UNITS), next);
      if (!isThere(before.path) || (state !== 'active' && state !== 'activating')) continue;
      // An instance that the configuration has declared is a drop-in, and goes with it.
      const isDropped =
        before.own !== before.path && dropIns(before.own).some(isThere) && !dropIns(after.own).some(isThere);
      if (isDropped || !isThere(after.path)) {
        if (flag(readUnit(before.path, before.own), 'Unit', 'X-StopOnRemoval', true)) this.stop.add(unit);
      } else if (unit.endsWith('.target')) {
        this.#target(unit, readUnit(after.path));
      } else {
        const changed = readUnit(after.path, after.own);
        const needs = compare(readUnit(before.path, before.own), changed);
        if (needs === 'restart') this.#changed(unit, after.stem, changed, next, active);
        else if (needs === 'reload' && !this.restart.has(unit)) this.reload.add(unit);
      }
    }
  }

  /** Starting a target again starts what it newly wants, and what somebody stopped by hand. */
  #target(unit: string, file: UnitFile): void {
    const isManual = flag(file, 'Unit', 'RefuseManualStart', false) || flag(file, 'Unit', 'X-OnlyManualStart', false);
    if (!isManual && !['suspend.target', 'hibernate.target', 'hybrid-sleep.target'].includes(unit)) {
      this.start.add(unit);
      if (process.env['STC_DISPLAY_ALL_UNITS'] !== '1') this.quiet.add(unit);
    }
    if (flag(file, 'Unit', 'X-StopOnReconfiguration', false)) this.stop.add(unit);
  }

  #changed(unit: string, stem: string, file: UnitFile, next: string, active: ReadonlyMap<string, ActiveUnit>): void {
    if (NEVER.has(unit) || /\.(path|slice|socket)$/.test(unit)) return;
    if (unit.endsWith('.mount')) {
      (unit === '-.mount' || unit === 'nix.mount' ? this.reload : this.restart).add(unit);
      return;
    }
    if (flag(file, 'Service', 'X-ReloadIfChanged', false) && !this.restart.has(unit) && !this.stop.has(unit)) {
      this.reload.add(unit);
      return;
    }
    const mayRestart =
      flag(file, 'Service', 'X-RestartIfChanged', true) &&
      !flag(file, 'Unit', 'RefuseManualStop', false) &&
      !flag(file, 'Unit', 'X-OnlyManualStart', false);
    if (!mayRestart) {
      this.skip.add(unit);
      return;
    }
    this.reload.delete(unit);
    if (!unit.endsWith('.service') || !flag(file, 'Service', 'X-StopIfChanged', true)) {
      this.restart.add(unit);
      return;
    }
    // Of a service with sockets only the sockets start again: the next connection starts the service.
    const named = (file.get('Service')?.get('Sockets') ?? [])
      .join(' ')
      .split(' ')
      .filter((one) => one !== '');
    let isSocketActivated = false;
    for (const socket of named.length > 0 ? named : [`${stem}.socket`]) {
      const stays = isThere(join(next, socket));
      isSocketActivated ||= stays;
      if (!active.has(socket)) continue;
      this.stop.add(socket);
      if (stays) this.start.add(socket);
    }
    if (!isSocketActivated || flag(file, 'Service', 'X-NotSocketActivated', false)) this.start.add(unit);
    this.stop.add(unit);
  }
}
