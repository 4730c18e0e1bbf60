/** What the rules about rollouts promise, and where to look when one is broken. */

/** The meanings, by the name of the rule. */
export const ROLLOUT_MEANINGS = {
  'S6 rollout-limit': {
    promise: 'A rollout changes the systems of at most as many hosts at the same time as its user allows.',
    broken:
      'One host more was changing. Look at the steps of the rollout before: which host lost its place in the count while its system was still changing?',
    shows: ['entries', 'applies'],
  },
  'S6 rollout-quorum': {
    promise:
      'A rollout takes a voter only while the others can lose one more, or while all of them are well. So it never brings the cluster close to losing its quorum.',
    broken:
      'A voter was taken although others had long been down. Look at when the leader last heard from them, and at the step that gave the host its turn.',
    shows: ['heartbeats', 'entries', 'applies'],
  },
  'S6 rollout-truth': {
    promise:
      'Every host that a rollout touches ends with its new system or with its previous one, also after a power cut. The cluster shows which.',
    broken:
      'The host runs another system than the one it was reported with. Look at the last report of the host, and at whether its timer or a restart came in between.',
    shows: ['entries', 'applies'],
  },
  'S6 rollout-revision': {
    promise: 'All hosts of a rollout build the same revision of its flake, also if the branch moves on meanwhile.',
    broken:
      'Two hosts have built different revisions. Look at the revisions that hosts reported, and at which one the rollout took.',
    shows: ['entries', 'applies'],
  },
  'L2 rollout-waits': {
    promise: 'A rollout goes on only when the VMs that it has moved or stopped are ready again.',
    broken: 'A host began or switched, or the rollout ended, too early. Look at the last reports about the VM.',
    shows: ['entries', 'applies'],
  },
  'S6 rollout-hooks': {
    promise: 'A host changes only after its first hook, and counts as well only after its second.',
    broken: 'A hook had failed or not ended, or a set lost a member during it. Look at the reports of that host.',
    shows: ['entries', 'applies'],
  },
  'S6 rollout-pause': {
    promise: 'When a host fails in a rollout, no further host begins until a user has decided.',
    broken: 'Another host was given its turn after a failure. Look at the order of the two entries.',
    shows: ['entries', 'applies'],
  },
  'S6 rollout-relays': {
    promise: 'Agents get time to return to a server before a rollout takes the next one.',
    broken: 'Two servers had their turns too close together. Look at the steps of the rollout.',
    shows: ['entries', 'applies'],
  },
} as const;
