/** What the rule about protected VMs promises, and where to look when it is broken. */

/** By the name of the rule. */
export const PROTECTED_MEANINGS = {
  'S7 protected': {
    promise: 'A protected VM, its volumes and its snapshots stay until a user lifts the protection.',
    broken: 'An entry has cost the VM or its data. Look at its command, and at why the guard has let its changes pass.',
    shows: ['clients', 'applies'],
  },
} as const;
