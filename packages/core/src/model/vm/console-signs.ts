/** Infers a Linux guest's state from its console output. The patterns match messages of Linux, systemd and NixOS. */

/** The beginning of the lines in which a generated guest reports its failed units. */
export const UNITS_MARK = 'n3x: failed units:';
/** Maximum number of failed units in a report. */
export const FAILED_UNITS_MAX = 32;
/** The name of a unit (systemd.unit(5)). */
export const UNIT_NAME = /^[\w:.@\\-]{1,255}$/;

/** A guest's report about its units. */
export interface UnitsReport {
  readonly failed: readonly string[];
  /** False while the guest is still starting them. */
  readonly isComplete: boolean;
}

/** Matches a report about units, anywhere in a line, because it may follow a prompt. */
const UNITS_REPORT = new RegExp(`${UNITS_MARK} (?:not known yet|\\[([^[\\]\\n]*)\\])`, 'g');
const EMERGENCY = /You are in (?:emergency|rescue) mode\. |^An error occurred in stage 1 of the boot process/gm;
const LOGIN = /(?:^|\s)login: /m;

/** Not anchored, because the kernel's messages may follow a prompt too. */
const PANIC = /Kernel panic - not syncing: /;
/** cloud-hypervisor logs this before it resets the guest (virtio-devices/src/watchdog.rs). */
const WATCHDOG = /Watchdog triggered: \d+ seconds since last ping/;
/** The kernel's last line after an orderly shutdown (kernel/reboot.c). */
const SHUTDOWN = /reboot: (?:Restarting system|Power down|System halted|Power off not available)/g;
/** Matches only at the very end of the output. */
const HALTED = /(?:\n|\d\] )reboot: (?:Power down|System halted|Power off not available: System halted instead)\r*\n$/;

/** The text after the last match. Undefined without a match. */
function textAfterLast(pattern: RegExp, text: string): string | undefined {
  const last = [...text.matchAll(pattern)].at(-1);
  return last && text.slice(last.index + last[0].length);
}

/** The newest report about units. Undefined if the text has none. */
export function unitsReportIn(text: string): UnitsReport | undefined {
  const last = [...text.matchAll(UNITS_REPORT)].at(-1);
  if (last === undefined) return undefined;
  const names = (last[1] ?? '').split(' ').filter((name) => UNIT_NAME.test(name));
  return { failed: names.slice(0, FAILED_UNITS_MAX), isComplete: last[1] !== undefined };
}

/** Whether the boot has stopped in emergency mode, and has not reached a login since. */
export function showsEmergency(text: string): boolean {
  const rest = textAfterLast(EMERGENCY, sinceLastShutdown(text));
  return rest !== undefined && !LOGIN.test(rest);
}

/**
 * Returns the crash that has reset a guest, as a state for `standstillOf`. Undefined if there is none. A crash that is
 * followed by an orderly shutdown does not count, because somebody has then only displayed an old log.
 */
export function crashIn(text: string): 'reset-by-panic' | 'reset-by-watchdog' | undefined {
  const lastBoot = sinceLastShutdown(text);
  if (PANIC.test(lastBoot)) return 'reset-by-panic';
  return WATCHDOG.test(lastBoot) ? 'reset-by-watchdog' : undefined;
}

/** Whether the very last line says that the kernel has stopped for good. */
export function showsPowerOff(text: string): boolean {
  return HALTED.test(text);
}

/** Whether the last shutdown was that of a reboot. */
export function showsRestart(text: string): boolean {
  return [...text.matchAll(SHUTDOWN)].at(-1)?.[0].endsWith('Restarting system') === true;
}

/** The output of the current boot, for a guest that reboots without a new process. */
export function sinceLastShutdown(text: string): string {
  return textAfterLast(SHUTDOWN, text) ?? text;
}
