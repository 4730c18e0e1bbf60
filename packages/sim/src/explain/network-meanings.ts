/** What the rules about networks promise, and where to look when one is broken. */

/** By the name of the rule. */
export const NETWORK_MEANINGS = {
  'S4 address-once': {
    promise:
      'The entry that assigns an address also reserves it. Entries take effect in log order, so no two VMs get the same address.',
    broken:
      'Two VMs have the same address. Look at the two entries that assigned it, and at why the second one did not see that it was in use.',
    shows: ['applies'],
  },
  'S4 address-hold': {
    promise:
      'A released address stays unused for the time that its network sets, so that traffic for the old VM never reaches another one.',
    broken:
      'The address was assigned again too early. Look at the entry that released it, at the entry that ended its hold, and at the clock of the host that proposed that.',
    shows: ['applies'],
  },
  'guest-networks': {
    promise: 'A host starts a VM only after it has set up the networks that connect the VM to other hosts.',
    broken:
      'A guest booted without its network, so it could not reach its neighbours. Look at when the host learned about the network, and at the start.',
    shows: ['entries', 'applies'],
  },
  'sets name': {
    promise: 'If another member can take the clients, the name of a set leaves a member seconds before a planned stop.',
    broken: 'Clients of a set got errors. Look at the entry that changed the member, and at the action of its host.',
    shows: ['entries', 'applies'],
  },
  'guest-reach': {
    promise:
      'A guest gets exactly the connections that the rules of its network allow. A host with a quorum follows a change, or repairs lost links and tables, within 6 s.',
    broken:
      'A guest was cut off or unprotected for too long. Look at the last change of the network that its host applied.',
    shows: ['entries', 'applies'],
  },
  'guest-address': {
    promise: 'No two guests run with the same address at the same time.',
    broken:
      'A guest started with an address that another one still used. Look at when the cluster released that address.',
    shows: ['entries', 'applies'],
  },
  'cluster-address': {
    promise:
      'Only the leader has the address of the cluster. A host without a leadership that a majority confirms removes it.',
    broken:
      'Two hosts had the address at the same time, so users could reach the wrong one. Look at the last elections, and at when the previous leader last heard from a majority.',
    shows: ['votes', 'heartbeats'],
  },
  'S4 cluster-port-once': {
    promise: "A port of the cluster's address belongs to one VM, until that VM is gone.",
    broken: 'Two VMs have the same port. Look at the entry that gave it to the second, and at the state of the first.',
    shows: ['applies'],
  },
  'lease-of-router': {
    promise: 'The leased address of a VM comes from the router, and never from the word of its guest.',
    broken: 'The state has a lease that the router did not give. Look at the last report of addresses from its host.',
    shows: ['applies'],
  },
} as const;
