/** The systems of switching.json in the terms of the double. `nix/checks/switching.nix` has the same for NixOS, and the script. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Settings } from './settings.ts';

/** A service that says what happens to it, or the text of another unit. */
type Unit =
  string | { readonly version: number; readonly unit?: string; readonly service?: string; readonly install?: string };
type Units = Readonly<Record<string, Unit>>;

/** What the systems are made from. Only the script reads the rest. */
interface Table {
  readonly service: string;
  readonly install: string;
  readonly units: readonly { readonly before: Units; readonly after: Units }[];
  readonly switches: readonly { readonly before?: Settings; readonly after: Settings }[];
}

export const TABLE_FILE = join(import.meta.dirname, 'switching.json');
const table = JSON.parse(readFileSync(TABLE_FILE, 'utf8')) as Table;

/** The text of a unit's file. */
export function textOf(unit: Unit): string {
  if (typeof unit === 'string') return unit;
  const parts = {
    version: String(unit.version),
    unit: unit.unit,
    service: unit.service,
    install: unit.install ?? table.install,
  };
  return Object.entries(parts).reduce(
    (text, [part, value]) => text.replaceAll(`@${part}@`, value ?? ''),
    table.service,
  );
}

/** All units of one side of the table. */
function side(which: 'before' | 'after'): Settings {
  const units = table.units.flatMap((row) => Object.entries(row[which]).map(([name, unit]) => [name, textOf(unit)]));
  return { units: Object.fromEntries(units), activation: 'echo activate >>/run/said' };
}

/** The systems by the names of their specialisations. */
export const SWITCHING_SYSTEMS: Readonly<Record<string, Settings>> = {
  before: side('before'),
  after: side('after'),
  ...Object.fromEntries(
    table.switches.flatMap(({ before = {}, after }, i) => [
      [`from-${i}`, before],
      [`to-${i}`, after],
    ]),
  ),
};
