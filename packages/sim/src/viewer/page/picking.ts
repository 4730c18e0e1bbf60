/** Finds the object under the pointer in the viewer's timeline, and describes it for a tooltip. */
import { arrowOf } from './draw-messages.ts';
import type { Scene } from './scene.ts';
import { lowerBound } from './search.ts';
import { faultText, hostText, leaderText, messageText, operationText, vmText, writeText } from './texts.ts';

/** An object under the pointer. */
export interface Picked {
  readonly text: string;
  /** The row of a message. */
  readonly message?: number;
}

/** Maximum distance in pixels between the pointer and an arrow. */
const PICK_DISTANCE = 6;

/** The object at a position. `rows` are the messages drawn as arrows. */
export function pick(scene: Scene, x: number, y: number, rows: readonly number[] | undefined): Picked | undefined {
  const { model, view, layout } = scene;
  if (x < view.left || x > view.right) return undefined;
  const at = view.time(x);
  // The time that 2.5 pixels cover, so that thin objects can be hit too.
  const toleranceUs = (view.span / layout.width) * 2.5;
  const covers = ({ from, until }: { from: number; until: number }): boolean =>
    from - toleranceUs <= at && at <= until + toleranceUs;
  if (within(layout.faults, y)) {
    const line = Math.floor((y - layout.faults.top) / layout.faults.row);
    const fault = model.faults.findLast((one, index) => layout.faultRows[index] === line && covers(one));
    return fault === undefined ? undefined : { text: faultText(fault) };
  }
  if (within(layout.leader, y)) {
    const span = model.leaders.findLast(({ from, until }) => from <= at && at <= until);
    return { text: span === undefined ? 'nobody leads' : leaderText(model, span) };
  }
  if (within(layout.clients, y)) {
    const line = Math.floor((y - layout.clients.top) / layout.clients.row);
    const found = model.operations.findLast(
      (one) => model.clients.indexOf(one.client) % layout.clients.count === line && covers(one),
    );
    return found === undefined ? undefined : { text: operationText(found) };
  }
  if (within(layout.vms, y)) {
    const line = Math.floor((y - layout.vms.top) / layout.vms.row);
    const found = model.vms.findLast(
      (one) => model.vmNames.indexOf(one.name) % layout.vms.count === line && covers(one),
    );
    return found === undefined ? undefined : { text: vmText(model, found) };
  }
  const host = layout.hosts.findIndex(({ band }) => y >= band.top - 3 && y <= band.top + band.height + 3);
  if (host >= 0) return { text: [hostText(model, host, at), ...writesAt(scene, host, at, toleranceUs)].join('\n') };
  const message = rows === undefined ? undefined : nearestMessage(scene, rows, x, y);
  if (message !== undefined) return { text: messageText(model, message), message };
  const lane = layout.hosts.findIndex((one) => within(one, y));
  return lane < 0 ? undefined : { text: hostText(model, lane, at) };
}

function within({ top, height }: { top: number; height: number }, y: number): boolean {
  return height > 0 && y >= top && y < top + height;
}

/** Describes up to three disk writes of a host near a time. */
function writesAt({ model }: Scene, host: number, at: number, toleranceUs: number): string[] {
  const { writes } = model.tables;
  const found: string[] = [];
  const end = lowerBound(writes.at, at + toleranceUs);
  for (let row = lowerBound(writes.at, at - toleranceUs); row < end && found.length < 3; row++) {
    if (writes.host[row] === host) found.push(writeText(model, row));
  }
  return found;
}

/** The row of the message whose arrow is nearest to a point, if one is close enough. */
function nearestMessage(scene: Scene, rows: readonly number[], x: number, y: number): number | undefined {
  let best: number | undefined;
  let bestDistance = PICK_DISTANCE;
  for (const row of rows) {
    const arrow = arrowOf(scene, row);
    if (arrow === undefined) continue;
    const { x0, y0, x1, y1 } = arrow;
    const dx = x1 - x0;
    const dy = y1 - y0;
    const lengthSquared = dx * dx + dy * dy;
    const share = lengthSquared === 0 ? 0 : Math.max(0, Math.min(1, ((x - x0) * dx + (y - y0) * dy) / lengthSquared));
    const distance = Math.hypot(x - (x0 + share * dx), y - (y0 + share * dy));
    if (distance >= bestDistance) continue;
    bestDistance = distance;
    best = row;
  }
  return best;
}
