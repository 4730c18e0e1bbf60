/** The id of no host, and of no Raft node. Their ids begin at 1. */
export const NONE: number = 0;
