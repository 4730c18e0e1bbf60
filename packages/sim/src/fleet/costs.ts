/**
 * The CPU time that each kind of work costs a simulated host, in ms of one core of a 2.0 GHz Xeon.
 * `docs/internals/decisions/overload.md` names the measurement behind each value.
 */
export const COSTS = {
  /** A new connection with its streams, on each side. */
  handshake: 17,
  /** Opening or accepting a socket, and closing it. */
  socket: 0.75,
  /** A read or a write of a socket, with its encryption. */
  packet: 0.13,
  /** A message in a packet, and each KiB of it. */
  message: 0.02,
  kib: 0.013,
  /** One tick of a server's loop. */
  tick: 0.2,
  /** Storing and applying a batch of entries, and each entry of it. */
  batch: 1,
  entry: 0.3,
  /** The same for an agent of the benchmarks, which neither decodes nor stores entries. */
  bare: { batch: 0.1, entry: 0.04 },
  /** For each host of the cluster: a batch that changes a host, and a pass of the leader's controllers. */
  hostsChanged: 0.001,
  pass: 0.01,
} as const;
