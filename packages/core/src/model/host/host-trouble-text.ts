/**
 * The messages for a host that answers but does not keep up with the log. This file has no schema, so that n3xctl and
 * the web UI can load it cheaply.
 */
import type { HostTrouble } from './host-trouble.ts';

/** Text to follow the name of the host. Events have it, so it is part of the replicated state. */
export const TROUBLE_TEXT: Readonly<Record<HostTrouble, string>> = {
  disk: 'answers, but its disk is too slow or hangs: check the disk with its data directory',
  link: 'answers, but the log does not reach it in time: its link is slow, loses large packets or works one way only, or the host is overloaded. Run `n3xctl doctor` on it',
  load: 'answers, but is overloaded: its n3xd gets too little CPU time. Look for busy programs and for swapping on it',
};
