/** Computes the vertical layout of the viewer's timeline. All sizes are in pixels. */
import type { RunModel } from './run-model.ts';
import { pack } from './search.ts';

/** A part of the picture. */
export interface Area {
  readonly top: number;
  readonly height: number;
}

/** Rows of equal height. */
export interface Rows extends Area {
  /** The height of one row. */
  readonly row: number;
  readonly count: number;
}

/** The position of everything. */
export interface Layout {
  /** Where names end and the time axis begins. */
  readonly left: number;
  readonly width: number;
  readonly height: number;
  readonly axis: Area;
  readonly faults: Rows;
  /** The row of every fault. Faults beyond the last row are not drawn. */
  readonly faultRows: readonly number[];
  readonly leader: Area;
  /** One lane per host. Its `band` is the bar that shows the host's role. */
  readonly hosts: readonly (Area & { readonly band: Area })[];
  readonly clients: Rows;
  readonly vms: Rows;
}

const LEFT_MARGIN = 92;
const RIGHT_MARGIN = 12;
const GAP = 8;
const AXIS_HEIGHT = 34;
const BAND_HEIGHT = 17;
const LEADER_HEIGHT = 18;
const FAULT_ROW_HEIGHT = 15;
const FAULT_ROWS_MAX = 6;
const LANE_HEIGHT_MIN = 54;
/** Height of a row of clients or VMs, depending on their number. */
const ROW_HEIGHT = 8;
const THIN_ROW_HEIGHT = 5;
const ROWS_MAX = 16;

function rows(top: number, count: number): Rows {
  const shown = Math.min(count, ROWS_MAX);
  const row = count > 8 ? THIN_ROW_HEIGHT : ROW_HEIGHT;
  return { top, row, count: shown, height: shown * row };
}

/** Computes the layout for a width and a minimum height. */
export function layOut(model: RunModel, width: number, minHeight: number): Layout {
  // Even a sudden fault takes some width on the screen, so close faults need different rows.
  const faultRows = pack(model.faults, model.recording.endUs / 400);
  // The slice keeps the number of arguments within the engine's limit.
  const faultCount = Math.min(FAULT_ROWS_MAX, Math.max(0, ...faultRows.slice(0, 100_000)) + 1);
  const axis = { top: 0, height: AXIS_HEIGHT };
  const shown = model.faults.length === 0 ? 0 : faultCount;
  const faults = { top: AXIS_HEIGHT + 2, row: FAULT_ROW_HEIGHT, count: shown, height: shown * FAULT_ROW_HEIGHT };
  const leader = { top: faults.top + faults.height + (shown > 0 ? GAP : 0), height: LEADER_HEIGHT };
  const clients = rows(0, model.clients.length);
  const vms = rows(0, model.vmNames.length);
  const heightBelowLanes = [clients, vms].reduce(
    (sum, { height }) => sum + (height > 0 ? height + 2 * GAP : 0),
    2 * GAP,
  );
  const top = leader.top + leader.height + GAP;
  const count = Math.max(1, model.recording.hosts.length);
  const laneHeight = Math.max(LANE_HEIGHT_MIN, Math.floor((minHeight - top - heightBelowLanes) / count));
  const hosts = model.recording.hosts.map((_, host) => {
    const area = { top: top + host * laneHeight, height: laneHeight };
    return { ...area, band: { top: area.top + 10, height: BAND_HEIGHT } };
  });
  const clientsTop = top + count * laneHeight + GAP;
  const vmsTop = clientsTop + clients.height + (clients.height > 0 ? 2 * GAP : 0);
  return {
    left: LEFT_MARGIN,
    width: Math.max(1, width - LEFT_MARGIN - RIGHT_MARGIN),
    axis,
    faults,
    faultRows,
    leader,
    hosts,
    clients: { ...clients, top: clientsTop },
    vms: { ...vms, top: vmsTop },
    height: Math.max(minHeight, vmsTop + vms.height + GAP),
  };
}
