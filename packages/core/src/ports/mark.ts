/**
 * A mark is a record on a host's disk that says which cluster and host created something, such as a VM, an image or a
 * snapshot.
 */

/** Identifies the creator as a member of a cluster. */
export interface Mark {
  /** Id of its cluster. */
  readonly cluster: string;
  /** Its host name in that cluster. After a disk was moved to another machine, this is the name of the former host. */
  readonly host: string;
}
