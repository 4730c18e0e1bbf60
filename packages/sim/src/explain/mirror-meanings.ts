/** What the rules about mirrors promise, and where to look when one is broken. */

/** By the name of the rule. */
export const MIRROR_MEANINGS = {
  'S5 mirror-start': {
    promise: 'A guest finds every acknowledged write on its mirror.',
    broken: 'It got older data. Look at the last takeover, and at lost disks before it.',
    shows: ['clients', 'applies'],
  },
  'S5 mirror-writes': {
    promise: 'The owner of a mirror, and a peer that the log calls in sync, have every acknowledged write.',
    broken: 'A failover would lose data now. Look at the order of the entries that call the peer behind and in sync.',
    shows: ['clients', 'applies'],
  },
  'S5 mirror-writer': {
    promise: 'Once a guest has started on a mirror, no write of an earlier one reaches its data.',
    broken: 'The former host was not shut out. Look at the opening that the log had at the takeover.',
    shows: ['clients', 'applies'],
  },
  'S5 mirror-fenced': {
    promise: 'A mirror gets another owner only after the process of its guest has ended.',
    broken: "That process still has the device. Look at the lease of its host, and at the dead-man's switch.",
    shows: ['clients', 'applies'],
  },
} as const;
