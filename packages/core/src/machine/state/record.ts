/**
 * Defines the keys under which the state's records are stored. Keys are ASCII and sort by kind, then by name. Examples:
 * `address/<network>/<sequence>`, `cluster`, `event/<index>.<ordinal>`, `host/<id>`, `lock/<name>`, `network/<name>`,
 * `project/<name>`, `request/<index>`, `token/<id>`, `vm/<name>`, `vmset/<name>`, `volume/<uid>`.
 */

/** A record of the applied state: key and encoded value; `null` deletes. */
export type RecordChange = readonly [key: string, value: Uint8Array | null];

/** Digits of a number in a key. All safe integers fit, so keys sort like numbers. */
const DIGITS = 16;
/** Digits of an event's number within its index. */
const ORDINAL_DIGITS = 6;

/** Key of a released address. */
export function addressKey(network: string, sequence: number): string {
  return `address/${network}/${String(sequence).padStart(DIGITS, '0')}`;
}

/** Key of the only cluster record. */
export const CLUSTER_KEY = 'cluster';

export function eventKey(index: number, ordinal: number): string {
  return `event/${String(index).padStart(DIGITS, '0')}.${String(ordinal).padStart(ORDINAL_DIGITS, '0')}`;
}

export function hostKey(id: number): string {
  return `host/${String(id).padStart(DIGITS, '0')}`;
}

const REQUEST_PREFIX = 'request/';
const ZERO = '0'.charCodeAt(0);

/** Key of the result of the request that was applied at `index`. */
export function requestKey(index: number): string {
  return REQUEST_PREFIX + String(index).padStart(DIGITS, '0');
}

/** Whether a key belongs to the result of a request. */
export function isRequestKey(key: string): boolean {
  return key.length === REQUEST_PREFIX.length + DIGITS && key.startsWith(REQUEST_PREFIX);
}

/** The index in the key of a result. Undefined for other keys. */
export function requestIndexOf(key: string): number | undefined {
  if (!isRequestKey(key)) return undefined;
  let index = 0;
  for (let at = REQUEST_PREFIX.length; at < key.length; at++) index = index * 10 + (key.charCodeAt(at) - ZERO);
  return index;
}
