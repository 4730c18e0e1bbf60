/**
 * Defines the format of the run that is embedded in the viewer's page, and decodes it. Tables are columns of whole
 * numbers. Each value is stored as the difference from the previous row, which is usually small and compresses well.
 */

/** Columns by name, all of the same length. Times are in microseconds of virtual time. */
export interface Tables {
  /**
   * Messages in sending order. `flight` is the transit time. The meaning of `a` and `b` depends on the message type:
   * see `contentOf` in `recorder.ts`.
   */
  readonly messages: Columns<'sent' | 'flight' | 'from' | 'to' | 'type' | 'fate' | 'term' | 'index' | 'a' | 'b'>;
  /** Number of messages that a host sent in a time slice, by type. */
  readonly density: Columns<'slice' | 'from' | 'type' | 'count'>;
  /** Role changes of hosts. */
  readonly roles: Columns<'at' | 'host' | 'role' | 'term'>;
  /** Writes that hosts passed to their disks. */
  readonly writes: Columns<'at' | 'host' | 'first' | 'last' | 'term' | 'vote' | 'snapshot'>;
  /** Applied indexes of hosts. */
  readonly applies: Columns<'at' | 'host' | 'index'>;
  /** Faults. `hosts` has a bit for each host in the text, and `text` is an index into {@link Recording.texts}. */
  readonly faults: Columns<'from' | 'until' | 'hosts' | 'text'>;
  /** Other events, as texts. */
  readonly notes: Columns<'at' | 'text'>;
  /** Operations of clients. `host` is the answering host plus one, or 0. */
  readonly operations: Columns<'from' | 'until' | 'client' | 'host' | 'outcome' | 'asked' | 'answered'>;
  /** Running VMs, sampled once per second. */
  readonly vms: Columns<'from' | 'until' | 'host' | 'name'>;
}

/** Columns of one length. */
export type Columns<Name extends string> = Readonly<Record<Name, readonly number[]>>;

/** Columns of every table, in the order of encoding. */
export const COLUMNS: { readonly [Table in keyof Tables]: readonly (keyof Tables[Table])[] } = {
  messages: ['sent', 'flight', 'from', 'to', 'type', 'fate', 'term', 'index', 'a', 'b'],
  density: ['slice', 'from', 'type', 'count'],
  roles: ['at', 'host', 'role', 'term'],
  writes: ['at', 'host', 'first', 'last', 'term', 'vote', 'snapshot'],
  applies: ['at', 'host', 'index'],
  faults: ['from', 'until', 'hosts', 'text'],
  notes: ['at', 'text'],
  operations: ['from', 'until', 'client', 'host', 'outcome', 'asked', 'answered'],
  vms: ['from', 'until', 'host', 'name'],
};

/** Roles of a host. */
export const ROLES = ['down', 'starting', 'follower', 'preCandidate', 'candidate', 'leader'] as const;
/**
 * Fates of a message. `shed` messages were never sent, because the link was down or full. `underway` messages had not
 * arrived at the end of the run.
 */
export const FATES = ['delivered', 'lost', 'shed', 'doubled', 'underway'] as const;
/** Outcomes of an operation. `none` means that it had no effect, and `open` that it had not ended. */
export const OUTCOMES = ['done', 'refused', 'unknown', 'none', 'open'] as const;

/** The violated rule and its story. */
export interface RunOutcome {
  readonly rule: string;
  readonly message: string;
  readonly atUs: number;
  /** When the violation happened. Some are detected only at the end. */
  readonly happenedUs: number;
  readonly sections: readonly {
    readonly title: string;
    readonly lines: readonly string[];
    readonly isChart: boolean;
  }[];
}

/** Everything about a run except its tables. */
export interface Recording {
  readonly title: string;
  /** The command that repeats the run. */
  readonly command: string;
  readonly facts: readonly (readonly [name: string, value: string])[];
  readonly hosts: readonly string[];
  /** The names of the message types. The tables refer to them, to `hosts` and to `texts` by index. */
  readonly types: readonly string[];
  readonly texts: readonly string[];
  readonly endUs: number;
  /** Start and end of load and faults. */
  readonly workUs: readonly [begin: number, end: number];
  /** The length of a time slice in the table `density`. */
  readonly sliceUs: number;
  /** Number of messages in the run, and in the table. */
  readonly messages: { readonly all: number; readonly kept: number };
  readonly verdict?: RunOutcome;
}

/** A run with its tables. */
export interface RecordedRun {
  readonly recording: Recording;
  readonly tables: Tables;
}

/** Size of the length field of the text part, in bytes. */
const LENGTH_BYTES = 4;

/** Decodes the output of `encodeRun`. Throws an `Error` for anything else. */
export function decodeRun(bytes: Uint8Array): RecordedRun {
  if (bytes.length < LENGTH_BYTES) throw new Error('the data of this page is cut off');
  const length = new DataView(bytes.buffer, bytes.byteOffset).getUint32(0);
  if (LENGTH_BYTES + length > bytes.length) throw new Error('the data of this page is cut off');
  const text = new TextDecoder().decode(bytes.subarray(LENGTH_BYTES, LENGTH_BYTES + length));
  const { recording, rows }: { recording: Recording; rows: Record<keyof Tables, number> } = JSON.parse(text);
  let at = LENGTH_BYTES + length;
  const readVarint = (): number => {
    let value = 0;
    for (let unit = 1; ; unit *= 128) {
      const byte = bytes[at++];
      if (byte === undefined) throw new Error('the data of this page is cut off');
      value += (byte & 127) * unit;
      if (byte < 128) return value;
    }
  };
  const readColumn = (count: number): number[] => {
    const values: number[] = new Array(count);
    let last = 0;
    for (let row = 0; row < count; row++) {
      const code = readVarint();
      // Undo the zigzag encoding: even codes are positive differences, and odd ones negative.
      last += code % 2 === 0 ? code / 2 : -(code + 1) / 2;
      values[row] = last;
    }
    return values;
  };
  const readTable = <Name extends string>(names: readonly Name[], count: number): Columns<Name> => {
    const columns: Partial<Record<Name, readonly number[]>> = {};
    for (const name of names) columns[name] = readColumn(count);
    return columns as Columns<Name>;
  };
  const tables: Tables = {
    messages: readTable(COLUMNS.messages, rows.messages),
    density: readTable(COLUMNS.density, rows.density),
    roles: readTable(COLUMNS.roles, rows.roles),
    writes: readTable(COLUMNS.writes, rows.writes),
    applies: readTable(COLUMNS.applies, rows.applies),
    faults: readTable(COLUMNS.faults, rows.faults),
    notes: readTable(COLUMNS.notes, rows.notes),
    operations: readTable(COLUMNS.operations, rows.operations),
    vms: readTable(COLUMNS.vms, rows.vms),
  };
  return { recording, tables };
}
