/**
 * The dialog of every form: its fields, the equivalent commands, a dry run that updates with the input, and the real
 * run.
 */

import { h } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { problemOf } from '../api/request.ts';
import { go } from '../live/address.ts';
import { command } from '../parts/command.ts';
import { announce, closeDialog, openDialog } from '../parts/dialog.ts';
import { badge, box, button, notice, prose, type Tone, type View } from '../parts/elements.ts';
import { type Answer, announceOutcome } from '../parts/outcome.ts';
import { messageOf } from './field-errors.ts';
import { type Form, pause, type RunContext, type Step, type Values, warningsOf } from './form.ts';
import { inputs, valuesOf } from './inputs.ts';

/** Debounce times in ms: from the last keystroke until the commands update, and from then until the dry run. */
const COMMAND_MS = 150;
const DRY_RUN_MS = 350;
/** After these errors, the request has certainly changed nothing. */
const REFUSALS = ['N3X_INVALID', 'N3X_REFUSED', 'N3X_CONFLICT', 'N3X_NOT_FOUND', 'N3X_FORBIDDEN', 'N3X_DRIVER'];

/** The result of a dry run: its tone, its title, and its lines. */
type Preview = readonly [Tone, string, ...string[]];

async function dryRun(steps: readonly Step[], signal: AbortSignal): Promise<Preview> {
  const findings = [];
  for (const one of steps) findings.push(await one.dryRun(signal));
  const effects = findings.flatMap((one) => one.effects ?? []);
  const warnings = findings.flatMap((one) => one.warnings ?? []);
  if (findings.every(({ isUnchanged }) => isUnchanged)) return ['quiet', 'Nothing would change', ...warnings];
  return warnings.length > 0
    ? ['warn', 'Possible, with warnings', ...warnings, ...effects]
    : ['good', 'The cluster would accept this', ...effects];
}

/**
 * Runs the steps whose command lines are not in `done`, and returns their answers. A finished step without an `undo`
 * is added to `done`. If the cluster refuses a step, the earlier steps that have an `undo` are undone.
 */
async function runSteps(steps: readonly Step[], done: Set<string>, running: RunContext): Promise<Answer[]> {
  const remaining = steps.filter(({ line }) => !done.has(line));
  // Dry-run all steps first, so that a mistake in the last one does not waste an upload.
  if (remaining.length > 1) await dryRun(remaining, running.signal);
  const answers: Answer[] = [];
  const undos: NonNullable<Step['undo']>[] = [];
  try {
    for (const one of remaining) {
      running.tell('Waiting for the cluster…');
      answers.push(await one.run(running));
      if (one.undo) undos.unshift(one.undo);
      else done.add(one.line);
    }
  } catch (error) {
    if (REFUSALS.includes(problemOf(error).code)) for (const undo of undos) await undo();
    throw error;
  }
  return answers;
}

function FormDialog({ form }: { form: Form }): View {
  const [entered, setEntered] = useState<Values>({});
  const [file, setFile] = useState<File>();
  const [lines, setLines] = useState<readonly string[]>([]);
  // The latest dry run. `key` identifies the values that it was for.
  const [lastDryRun, setLastDryRun] = useState<{ key: string; verdict: Preview }>();
  // The progress of the real run. `share` is from 0 to 1.
  const [work, setWork] = useState<{ text: string; share?: number | undefined }>();
  const [failure, setFailure] = useState('');
  // Set when a submit was stopped because the dry run had new warnings.
  const [needsConfirmation, setNeedsConfirmation] = useState(false);
  // The command lines that have already run, and a controller that aborts when the dialog closes.
  const [done, closed] = useMemo(() => [new Set<string>(), new AbortController()] as const, []);
  const fields = form.fields(entered).filter((field) => field !== false);
  const values = valuesOf(fields, entered);
  const missing = fields.filter(({ name, required }) => required && !values[name]).map(({ label }) => label);
  const key = JSON.stringify([values, file?.size, file?.lastModified]);
  const isBusy = work !== undefined;

  useEffect(() => () => closed.abort(), []);
  useEffect(() => {
    const outdated = new AbortController();
    const { signal } = outdated;
    const preview = async (): Promise<Preview> => {
      await pause(lastDryRun ? COMMAND_MS : 0, signal);
      const steps = (await form.steps(values, file)).filter(({ line }) => !done.has(line));
      signal.throwIfAborted();
      setLines(steps.map(({ line }) => line));
      if (missing.length > 0) return ['quiet', 'Not complete yet', `Fill in: ${missing.join(', ')}.`];
      await pause(lastDryRun ? DRY_RUN_MS : 0, signal);
      return dryRun(steps, signal);
    };
    // During the real run, make the browser ask before the page is left. Otherwise start a dry run.
    if (isBusy) addEventListener('beforeunload', (event) => event.preventDefault(), { signal });
    else
      void preview()
        .catch((error): Preview => ['bad', 'This would fail', messageOf(error, fields, values)])
        .then((verdict) => signal.aborted || setLastDryRun({ key, verdict }));
    return () => outdated.abort();
  }, [key, isBusy]);

  const enter = (name: string, text: string, chosen?: File) => {
    setEntered((before) => ({ ...before, [name]: text }));
    setFailure('');
    setNeedsConfirmation(false);
    if (chosen) setFile(chosen);
  };
  const onSubmit = async (event: SubmitEvent) => {
    event.preventDefault();
    if (isBusy) return;
    if (missing.length > 0) return setFailure(`Fill in: ${missing.join(', ')}.`);
    // A field loses the focus when it is disabled.
    event.submitter?.focus();
    const { signal } = closed;
    const tell = (text: string, share?: number) => setWork({ text, share });
    setFailure('');
    setNeedsConfirmation(false);
    tell('Checking…');
    try {
      const steps = await form.steps(values, file);
      const shownPreview: readonly string[] = lastDryRun?.key === key ? lastDryRun.verdict : [];
      if (form.disrupts && done.size === 0) {
        const verdict = await dryRun(steps, signal);
        // Stop if there are warnings that the user has not seen: the user was faster than the dry run, or the VM has
        // started since.
        if (verdict[0] === 'warn' && shownPreview[0] !== 'warn') {
          setLastDryRun({ key, verdict });
          setNeedsConfirmation(true);
          return setWork(undefined);
        }
      }
      const answers = await runSteps(steps, done, { signal, tell });
      signal.throwIfAborted();
      closeDialog();
      const warnings = answers.flatMap(warningsOf);
      // A warning toast stays until it is closed, so use one only if the dry run has not shown all warnings.
      const tone = warnings.every((one) => shownPreview.includes(one)) ? 'good' : 'warn';
      if (form.show) form.show();
      else announceOutcome(form.title, answers, tone, warnings);
      if (form.next) go(form.next(values));
    } catch (error) {
      if (signal.aborted)
        announce('warn', `${form.title}: cancelled`, ['What the cluster had already accepted stays.']);
      setFailure(messageOf(error, fields, values));
      setWork(undefined);
    }
  };
  // Ignore Escape while busy, so that only the Cancel button ends a long upload.
  const onKeyDown = (event: KeyboardEvent) => isBusy && event.key === 'Escape' && event.preventDefault();
  const [tone, title, ...texts]: Preview = lastDryRun?.key === key ? lastDryRun.verdict : ['quiet', 'Checking…'];
  return h(
    'form',
    { class: 'form', onSubmit, onKeyDown },
    h('fieldset', { disabled: isBusy }, form.intro && h('p', null, form.intro), inputs(fields, entered, enter)),
    box(
      'preview',
      h('h3', null, 'Dry run'),
      h('div', { role: 'status', 'aria-busy': lastDryRun?.key !== key }, notice(tone, title, ...texts.map(prose))),
      h('h3', null, 'The same in a terminal'),
      lines.map((line) => command(line)),
    ),
    box(
      'closing',
      // On a phone, the dry run is below the fields, and may be out of sight.
      !failure &&
        (tone === 'warn' || tone === 'bad') &&
        h('div', { class: 'gist', 'aria-hidden': true }, badge(tone, title), ' ', prose(texts[0] ?? '')),
      needsConfirmation &&
        h('div', { role: 'alert' }, `Nothing has changed yet. Read the dry run, and press ${form.submit} again.`),
      failure && h('div', { role: 'alert' }, notice('bad', 'That did not work', prose(failure))),
      work &&
        h(
          'label',
          null,
          h('progress', work.share === undefined ? { key: 'endless' } : { value: work.share }),
          work.text,
        ),
      box(
        'actions end',
        button('Cancel', closeDialog),
        h('button', { type: 'submit', class: 'primary', 'aria-disabled': isBusy }, form.submit),
      ),
    ),
  );
}

export const openForm = (form: Form): void => openDialog(form.title, h(FormDialog, { form }));
