/**
 * Draws the parts of the timeline that surround the hosts' lanes: the time axis, faults, clients, VMs, and the
 * violation.
 */
import { drawRowLabel, FONT, fitText, type Scene, SMALL_FONT } from './scene.ts';
import { durationText, timeText } from './texts.ts';

/** Possible distances between two time marks, in microseconds. */
const AXIS_STEPS_US = [1, 2, 5]
  .flatMap((digit) => Array.from({ length: 9 }, (_, power) => digit * 10 ** power))
  .concat([60, 120, 300, 600, 1_200, 3_600, 7_200].map((seconds) => seconds * 1_000_000));
/** Minimum distance between two marks, in pixels. */
const MARK_GAP = 90;

/** Returns the visible badges (labels on the time axis) for the violation, each with its position and time. */
function badgesOf({ context, model, view }: Scene): { text: string; at: number; left: number; width: number }[] {
  const { verdict } = model.recording;
  if (verdict === undefined) return [];
  const { happenedUs, atUs, rule } = verdict;
  const wasFoundLater = atUs - happenedUs > 1_000;
  const moments = [{ at: happenedUs, text: rule }, ...(wasFoundLater ? [{ at: atUs, text: 'found' }] : [])];
  context.font = `600 ${FONT}`;
  return moments
    .filter(({ at }) => at >= view.from && at <= view.until)
    .map(({ at, text }) => {
      const width = context.measureText(text).width + 12;
      return { at, text, width, left: Math.max(view.left, Math.min(view.x(at) - width / 2, view.right - width)) };
    });
}

/** Draws the time marks, and the phases of the run. */
export function drawAxis(scene: Scene): void {
  const { context, model, view, layout, palette } = scene;
  const minStepUs = (view.span / layout.width) * MARK_GAP;
  const step = AXIS_STEPS_US.filter((one) => one >= minStepUs).sort((a, b) => a - b)[0] ?? view.span;
  const [begin, end] = model.recording.workUs;
  const phases = [
    { text: 'set-up', from: 0, until: begin },
    { text: 'load and faults', from: begin, until: end },
    { text: 'rest: no more faults', from: end, until: model.recording.endUs },
  ];
  const badges = badgesOf(scene);
  context.textBaseline = 'middle';
  context.font = SMALL_FONT;
  phases.forEach(({ text, from, until }, at) => {
    if (until <= from || until < view.from || from > view.until) return;
    const left = Math.max(view.left, view.x(from));
    const right = Math.min(view.right, view.x(until));
    // Shade the phases before and after the load.
    if (at !== 1) {
      context.fillStyle = palette.lane;
      context.fillRect(left, 0, right - left, layout.height);
    }
    context.fillStyle = palette.faint;
    context.fillRect(left, 0, 1, 14);
    const textRight = Math.min(...badges.map((one) => one.left).filter((place) => place > left), right);
    fitText(context, text, left + 5, 8, textRight - left - 8);
  });
  context.font = FONT;
  let nextFreeX = 0;
  for (let at = Math.ceil(view.from / step) * step; at <= view.until; at += step) {
    const x = view.x(at);
    context.fillStyle = palette.grid;
    context.fillRect(x, 16, 1, layout.height);
    context.fillStyle = palette.ink;
    const text = timeText(at, step * 4);
    const width = context.measureText(text).width;
    const labelX = Math.min(Math.max(view.left, x - width / 2), view.right - width);
    if (labelX < nextFreeX) continue;
    context.fillText(text, labelX, 24);
    nextFreeX = labelX + width + 10;
  }
}

/** Draws the faults as spans, packed into rows. */
export function drawFaults(scene: Scene): void {
  const { context, model, view, layout, palette } = scene;
  const { top, row, count } = layout.faults;
  if (count === 0) return;
  drawRowLabel(scene, 'faults', top + row / 2);
  context.font = SMALL_FONT;
  context.textBaseline = 'middle';
  const lastLeftByRow = Array.from({ length: count }, () => view.left);
  const visibleFaults: number[] = [];
  model.faults.forEach((fault, at) => {
    if (fault.until >= view.from && fault.from <= view.until && (layout.faultRows[at] ?? 0) < count)
      visibleFaults.push(at);
  });
  // A text may extend to the next fault in its row.
  const nextInRow = new Map<number, number>();
  const textLimits = new Map<number, number>();
  for (const at of visibleFaults.toReversed()) {
    const line = layout.faultRows[at] ?? 0;
    textLimits.set(at, nextInRow.get(line) ?? view.right);
    nextInRow.set(line, view.x(model.faults[at]?.from ?? 0));
  }
  for (const at of visibleFaults) {
    const fault = model.faults[at];
    if (fault === undefined) continue;
    const line = layout.faultRows[at] ?? 0;
    const y = top + line * row;
    const left = Math.max(view.left, view.x(fault.from), lastLeftByRow[line] ?? 0);
    const right = Math.max(left + 3, Math.min(view.right, view.x(fault.until)));
    context.fillStyle = fault.until > fault.from ? palette.faultBack : palette.fault;
    context.fillRect(left, y + 1, right - left, row - 3);
    context.fillStyle = palette.fault;
    context.fillRect(left, y + 1, 2, row - 3);
    context.fillStyle = palette.ink;
    fitText(context, fault.text, left + 6, y + row / 2, (textLimits.get(at) ?? view.right) - left - 12);
    lastLeftByRow[line] = left;
  }
}

/** Draws the operations of clients, one row per client. */
export function drawClients(scene: Scene): void {
  const { context, model, view, layout, palette } = scene;
  const { top, row, count, height } = layout.clients;
  if (count === 0) return;
  drawRowLabel(scene, 'clients', top + height / 2);
  for (const { from, until, client, outcome } of model.operations) {
    if (until < view.from || from > view.until) continue;
    const line = model.clients.indexOf(client) % count;
    const left = Math.max(view.left, view.x(from));
    const width = Math.max(1, Math.min(view.right, view.x(until)) - left - 0.5);
    context.fillStyle = palette.outcomes[outcome] ?? palette.faint;
    context.fillRect(left, top + line * row + 1, width, row - 2);
  }
}

/** Draws when each VM ran, in the colour of its host. */
export function drawVms(scene: Scene): void {
  const { context, model, view, layout, palette } = scene;
  const { top, row, count, height } = layout.vms;
  if (count === 0) return;
  drawRowLabel(scene, 'VMs', top + height / 2);
  for (const { from, until, host, name } of model.vms) {
    if (until < view.from || from > view.until) continue;
    const line = model.vmNames.indexOf(name) % count;
    const left = Math.max(view.left, view.x(from));
    context.fillStyle = palette.hosts[host % palette.hosts.length] ?? palette.faint;
    context.fillRect(left, top + line * row + 1, Math.max(1, Math.min(view.right, view.x(until)) - left), row - 2);
  }
}

/** Marks the moment of the violation, and the moment when it was found, if that differs. */
export function drawViolation(scene: Scene): void {
  const { context, view, layout, palette } = scene;
  for (const { at, text, left, width } of badgesOf(scene)) {
    const x = view.x(at);
    context.strokeStyle = palette.violation;
    context.lineWidth = 1.5;
    context.setLineDash([6, 4]);
    context.beginPath();
    context.moveTo(x, 18);
    context.lineTo(x, layout.height);
    context.stroke();
    context.setLineDash([]);
    context.font = `600 ${FONT}`;
    context.fillStyle = palette.violation;
    context.fillRect(left, 0, width, 17);
    context.fillStyle = palette.back;
    context.textBaseline = 'middle';
    context.fillText(text, left + 6, 9);
  }
}

/** Draws a vertical line at the pointer, labelled with its time. */
export function drawPointer({ context, view, layout, palette }: Scene, x: number): void {
  if (x < view.left || x > view.right) return;
  context.fillStyle = palette.faint;
  context.globalAlpha = 0.6;
  context.fillRect(x, 18, 1, layout.height);
  context.globalAlpha = 1;
  const text = timeText(view.time(x), view.span / 40);
  context.font = FONT;
  const width = context.measureText(text).width + 10;
  const left = Math.max(view.left, Math.min(x - width / 2, view.right - width));
  context.fillStyle = palette.ink;
  context.fillRect(left, 16, width, 17);
  context.fillStyle = palette.back;
  context.textBaseline = 'middle';
  context.fillText(text, left + 5, 25);
}

/** Highlights the selected range between two x coordinates, and prints its duration. */
export function drawSelection({ context, layout, palette, view }: Scene, from: number, until: number): void {
  const left = Math.min(from, until);
  const right = Math.max(from, until);
  context.fillStyle = palette.accent;
  context.globalAlpha = 0.18;
  context.fillRect(left, 0, right - left, layout.height);
  context.globalAlpha = 1;
  context.font = FONT;
  context.fillText(durationText(view.time(right) - view.time(left)), left + 4, layout.height - 12);
}

/** Draws a small overview of the whole run, with the visible part marked. */
export function drawOverview(scene: Scene, height: number): void {
  const { context, model, view, layout, palette } = scene;
  const xOf = (us: number): number => layout.left + (us / view.endUs) * layout.width;
  drawRowLabel(scene, 'whole run', height / 2);
  const columns = Math.max(1, Math.floor(layout.width / 2));
  const counts = new Float64Array(columns);
  const { density } = model.tables;
  density.slice.forEach((slice, row) => {
    const column = Math.min(columns - 1, Math.floor(((slice + 0.5) * model.recording.sliceUs * columns) / view.endUs));
    counts[column] = (counts[column] ?? 0) + (density.count[row] ?? 0);
  });
  const max = Math.max(1, ...counts);
  context.fillStyle = palette.kinds.heartbeats;
  counts.forEach((count, column) => {
    const barHeight = (count / max) * (height - 22);
    context.fillRect(layout.left + column * 2, height - 4 - barHeight, 2, barHeight);
  });
  for (const { from, until, host } of model.leaders) {
    context.fillStyle = palette.hosts[host % palette.hosts.length] ?? palette.faint;
    context.fillRect(xOf(from), 4, Math.max(1, xOf(until) - xOf(from) - 0.5), 5);
  }
  context.fillStyle = palette.fault;
  for (const { from } of model.faults) context.fillRect(xOf(from), 11, 1, 4);
  const { verdict } = model.recording;
  if (verdict !== undefined) {
    context.fillStyle = palette.violation;
    context.fillRect(xOf(verdict.happenedUs) - 1, 2, 2.5, height - 4);
  }
  const left = xOf(view.from);
  const right = xOf(view.until);
  context.fillStyle = palette.accent;
  context.globalAlpha = 0.16;
  context.fillRect(left, 1, Math.max(3, right - left), height - 2);
  context.globalAlpha = 1;
  context.strokeStyle = palette.accent;
  context.lineWidth = 1.5;
  context.strokeRect(left, 1, Math.max(3, right - left), height - 2);
}
