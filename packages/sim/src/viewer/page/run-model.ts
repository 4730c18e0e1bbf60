/** A run prepared for drawing: spans instead of changes, and queries about a moment. */
import { KINDS, kindOfType, type MessageKind } from './palette.ts';
import { FATES, type RecordedRun, type Recording, ROLES, type Tables } from './recording.ts';
import { lowerBound, type Span } from './search.ts';

/** A time in which a host had one role. */
export interface RoleSpan extends Span {
  readonly host: number;
  readonly role: number;
  readonly term: number;
}

export interface FaultSpan extends Span {
  readonly text: string;
  /** Numbers of the hosts in its text. */
  readonly hosts: readonly number[];
}

/** An operation of a client. */
export interface OperationSpan extends Span {
  readonly client: number;
  /** The answering host. */
  readonly host: string | undefined;
  readonly outcome: number;
  readonly asked: string;
  readonly answered: string;
}

/** A VM on a host. */
export interface VmSpan extends Span {
  readonly host: number;
  readonly name: string;
}

const DOWN = ROLES.indexOf('down');
const LEADER = ROLES.indexOf('leader');
const UNDERWAY = FATES.indexOf('underway');
/** Length of the line for a message that never arrived, in microseconds. */
const UNARRIVED_LINE_US = 100_000;

/**
 * The recorded run with its tables converted to spans. Times are in microseconds, and hosts are indexes into
 * `recording.hosts`.
 */
export class RunModel {
  readonly recording: Recording;
  readonly tables: Tables;
  /** By host. */
  readonly roles: readonly (readonly RoleSpan[])[];
  readonly leaders: readonly RoleSpan[];
  readonly faults: readonly FaultSpan[];
  readonly operations: readonly OperationSpan[];
  readonly clients: readonly number[];
  readonly vms: readonly VmSpan[];
  readonly vmNames: readonly string[];
  /** By type number. */
  readonly kinds: readonly MessageKind[];
  /** Number of messages by type. */
  readonly typeCounts: readonly number[];
  /** The longest transit time of any message, in microseconds. */
  readonly #longestTransitUs: number;
  readonly #appliesOf: readonly { readonly at: readonly number[]; readonly index: readonly number[] }[];

  constructor({ recording, tables }: RecordedRun) {
    this.recording = recording;
    this.tables = tables;
    this.roles = roleSpans(recording, tables);
    this.leaders = this.roles
      .flat()
      .filter(({ role }) => role === LEADER)
      .sort((a, b) => a.from - b.from);
    const { faults, operations, vms, messages, density, applies } = tables;
    this.faults = faults.from.map((from, row) => ({
      from,
      until: faults.until[row] ?? from,
      text: recording.texts[faults.text[row] ?? 0] ?? '',
      hosts: recording.hosts.flatMap((_, host) => (hasBit(faults.hosts[row] ?? 0, host) ? [host] : [])),
    }));
    this.operations = operations.from.map((from, row) => ({
      from,
      until: operations.until[row] ?? from,
      client: operations.client[row] ?? 0,
      outcome: operations.outcome[row] ?? 0,
      host: recording.hosts[(operations.host[row] ?? 0) - 1],
      asked: recording.texts[operations.asked[row] ?? 0] ?? '',
      answered: recording.texts[operations.answered[row] ?? 0] ?? '',
    }));
    this.clients = [...new Set(operations.client)].sort((a, b) => a - b);
    this.vms = vms.from.map((from, row) => ({
      from,
      /** VMs are sampled once per second, so a span lasts until the next sample. */
      until: (vms.until[row] ?? from) + 1_000_000,
      host: vms.host[row] ?? 0,
      name: recording.texts[vms.name[row] ?? 0] ?? '',
    }));
    this.vmNames = [...new Set(this.vms.map(({ name }) => name))].sort();
    this.kinds = recording.types.map(kindOfType);
    const counts = recording.types.map(() => 0);
    density.type.forEach((type, row) => {
      counts[type] = (counts[type] ?? 0) + (density.count[row] ?? 0);
    });
    this.typeCounts = counts;
    let longest = UNARRIVED_LINE_US;
    messages.flight.forEach((flight, row) => {
      if (messages.fate[row] !== UNDERWAY && flight > longest) longest = flight;
    });
    this.#longestTransitUs = longest;
    const appliesByHost = recording.hosts.map(() => ({ at: [] as number[], index: [] as number[] }));
    applies.at.forEach((at, row) => {
      const ofHost = appliesByHost[applies.host[row] ?? 0];
      ofHost?.at.push(at);
      ofHost?.index.push(applies.index[row] ?? 0);
    });
    this.#appliesOf = appliesByHost;
  }

  /** Range of rows with messages that may be visible between two times: the first, and one past the last. */
  messagesBetween(from: number, until: number): readonly [first: number, end: number] {
    const { sent } = this.tables.messages;
    return [lowerBound(sent, from - this.#longestTransitUs), lowerBound(sent, until)];
  }

  /** When a message arrived or was lost, or where its line ends. */
  arrival(row: number): number {
    const { sent, flight, fate } = this.tables.messages;
    const transitUs = flight[row] ?? 0;
    return (sent[row] ?? 0) + (fate[row] === UNDERWAY ? Math.min(transitUs, UNARRIVED_LINE_US) : transitUs);
  }

  /** The role of a host at a time. */
  roleAt(host: number, at: number): RoleSpan | undefined {
    const spans = this.roles[host] ?? [];
    const after = spans.findIndex(({ from }) => from > at);
    return after === 0 ? undefined : spans[(after < 0 ? spans.length : after) - 1];
  }

  /** The applied index of a host at a time. */
  appliedAt(host: number, at: number): number {
    const ofHost = this.#appliesOf[host];
    return ofHost === undefined ? 0 : (ofHost.index[lowerBound(ofHost.at, at + 1) - 1] ?? 0);
  }

  /** Number of messages sent between two times, in whole slices. */
  sentBetween(from: number, until: number): number {
    const { slice, count } = this.tables.density;
    const { sliceUs } = this.recording;
    let total = 0;
    const end = lowerBound(slice, Math.ceil(until / sliceUs));
    for (let row = lowerBound(slice, Math.floor(from / sliceUs)); row < end; row++) total += count[row] ?? 0;
    return total;
  }
}

/** Whether a bit is set. It divides because bit operators only handle 32 bits. Higher bits than 50 count as bit 50. */
function hasBit(bits: number, bit: number): boolean {
  return Math.floor(bits / 2 ** Math.min(bit, 50)) % 2 === 1;
}

function roleSpans({ hosts, endUs }: Recording, { roles }: Tables): RoleSpan[][] {
  const spans: RoleSpan[][] = hosts.map(() => []);
  const open: ({ from: number; role: number; term: number } | undefined)[] = hosts.map(() => undefined);
  const close = (host: number, until: number): void => {
    const before = open[host];
    if (before !== undefined && until > before.from) spans[host]?.push({ ...before, host, until });
  };
  roles.at.forEach((at, row) => {
    const host = roles.host[row] ?? 0;
    close(host, at);
    const role = roles.role[row] ?? 0;
    open[host] = { from: at, role, term: role === DOWN ? 0 : (roles.term[row] ?? 0) };
  });
  hosts.forEach((_, host) => {
    close(host, endUs);
  });
  return spans;
}

/** Counts of messages by kind, in columns of the picture. */
export class DensityColumns {
  /** By host, then column, then kind. */
  readonly counts: readonly Float64Array[];
  readonly columns: number;
  readonly max: number;

  constructor(model: RunModel, from: number, until: number, columns: number, isShown: (type: number) => boolean) {
    const { density } = model.tables;
    const { sliceUs, hosts } = model.recording;
    this.columns = columns;
    this.counts = hosts.map(() => new Float64Array(columns * KINDS.length));
    const perColumn = (until - from) / columns;
    const end = lowerBound(density.slice, Math.ceil(until / sliceUs));
    for (let row = lowerBound(density.slice, Math.floor(from / sliceUs)); row < end; row++) {
      const type = density.type[row] ?? 0;
      const ofHost = this.counts[density.from[row] ?? 0];
      if (ofHost === undefined || !isShown(type)) continue;
      const kind = KINDS.indexOf(model.kinds[type] ?? 'other');
      // A slice may be wider than a column. Then spread its messages over all columns that it covers.
      const begin = ((density.slice[row] ?? 0) * sliceUs - from) / perColumn;
      const finish = begin + sliceUs / perColumn;
      const count = density.count[row] ?? 0;
      for (let column = Math.max(0, Math.floor(begin)); column < Math.min(columns, finish); column++) {
        const share = (Math.min(column + 1, finish) - Math.max(column, begin)) / (finish - begin);
        const cell = column * KINDS.length + kind;
        ofHost[cell] = (ofHost[cell] ?? 0) + count * share;
      }
    }
    let max = 0;
    for (const ofHost of this.counts) {
      for (let column = 0; column < columns; column++) {
        let sum = 0;
        for (let kind = 0; kind < KINDS.length; kind++) sum += ofHost[column * KINDS.length + kind] ?? 0;
        max = Math.max(max, sum);
      }
    }
    this.max = max;
  }
}
