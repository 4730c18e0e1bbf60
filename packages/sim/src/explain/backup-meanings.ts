/** What the rules about backups promise, and where to look when one is broken. */

/** By the name of the rule. */
export const BACKUP_MEANINGS = {
  'S7 backup-there': {
    promise: 'The backup that the log calls good is whole in its target, with the data of its snapshot.',
    broken:
      'It is missing or has other data. Look at the jobs that deleted from that target, and at the base of the backup.',
    shows: ['clients', 'applies'],
  },
  'S7 backup-kept': {
    promise: 'A backup stays until a user deletes it, or the schedule that made it has enough newer ones.',
    broken: 'Nobody asked for this loss. Look at jumps of clocks, and at schedules that were removed and added again.',
    shows: ['clients', 'applies'],
  },
  'S7 backup-newest': {
    promise: 'A restore by name takes the backup that the log has ordered last.',
    broken: 'It got older data. Look at the wall clocks of the hosts that made both backups.',
    shows: ['clients', 'applies'],
  },
  'S7 backup-told': {
    promise: 'The end of a job says what has really happened.',
    broken: 'The log and the disks disagree. Look at what the driver answered to the last actions of that job.',
    shows: ['clients', 'applies'],
  },
} as const;
