/**
 * The texts of the fencing watchdog's Perl scripts. Each begins with `locked.pl`, with which it can lock itself in memory, so
 * that it works while the host swaps.
 */
import { scriptText } from '../../base/inline-script.ts';

/** The numbers of the system calls that `locked.pl` names, on x86-64 or else on arm64. */
export const SYSTEM_CALLS = process.arch === 'x64' ? '151 234 144 283 286 294 254' : '230 131 119 85 86 26 27';

const LOCKED = scriptText(new URL('locked.pl', import.meta.url));

/** The text of `freezer.pl`, which freezes the VMs at the deadline. */
export const FREEZER = `${LOCKED}\n${scriptText(new URL('freezer.pl', import.meta.url))}`;

/** The text of `waiter.pl`, which wakes the watchdog from a long sleep. */
export const WAITER = `${LOCKED}\n${scriptText(new URL('waiter.pl', import.meta.url))}`;

/** The text of `resetter.pl`, which keeps the timer of the kernel's watchdog set. */
export const RESETTER = `${LOCKED}\n${scriptText(new URL('resetter.pl', import.meta.url))}`;
