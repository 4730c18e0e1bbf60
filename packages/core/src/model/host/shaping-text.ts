/** Formats the state of a host's traffic shaping. This file has no schema, so that n3xctl starts fast. */
import { roughDuration } from '../duration.ts';
import type { HostShape } from './shaping.ts';

/** One line for `host show` and for the warning. */
export function hostShapeText(name: string, { profile, seconds, step, failure }: HostShape): string {
  const undo = `\`n3xctl host shape ${name} default\``;
  if (step === 'failed') return `the link profile ${profile} has failed: ${failure}; ${undo} clears this`;
  const stepTexts = {
    asked: 'the host has not confirmed that yet',
    active: `${undo} ends that`,
    ending: 'the host has not confirmed the early end yet',
  };
  return `its traffic with other hosts has the link profile ${profile} for ${roughDuration(seconds * 1000)}; ${stepTexts[step]}`;
}
