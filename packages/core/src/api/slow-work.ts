/** The kinds of work that make a route slow. */
import type { SlowWork } from './route.ts';

/** The first use of a flake or of nixpkgs also downloads it. */
const NIX_SECONDS = 900;

export const SLOW = {
  evaluation: { seconds: NIX_SECONDS, doing: 'evaluating the flake' },
  download: { seconds: NIX_SECONDS, doing: 'fetching the sources' },
  comparison: { seconds: NIX_SECONDS, doing: 'comparing the systems' },
  repository: { seconds: 180, doing: 'reading the backup repository' },
  /** The request opens a repository only if it concerns a backup target. */
  targetCheck: { seconds: 180, doing: 'checking the change' },
  /** The host may first have to build the reader of backups, and run it under emulation. */
  guestFiles: { seconds: 600, doing: 'reading the files' },
  scan: { seconds: 120, doing: 'searching the disks' },
  removal: { seconds: 900, doing: 'deleting' },
  measurement: { seconds: 900, doing: 'measuring the data' },
  audit: { seconds: 900, doing: 'comparing the audit logs' },
  /** The search for the largest packet takes up to half a minute. */
  probes: { seconds: 60, doing: 'probing the network' },
  /** One order takes up to three runs of ipmitool. */
  bmc: { seconds: 40, doing: 'waiting for the BMC' },
} as const satisfies Record<string, SlowWork>;
