/**
 * Creates the self-contained HTML page that shows a recorded run, with its options, its result, and the story that
 * explains a violation.
 */

import { deflateRawSync } from 'node:zlib';
import { type Case, formatCase } from '../commands/case-file.ts';
import type { Story } from '../explain/story.ts';
import type { RunResult } from '../simulator.ts';
import { encodeRun } from './encode.ts';
import type { RecordedRun, Recording, RunOutcome } from './page/recording.ts';
import { pagePart, pageScript } from './page-script.ts';
import type { RunRecorder } from './recorder.ts';

function escapeHtml(text: string): string {
  return text.replace(/[&<>"]/g, (character) => `&#${character.charCodeAt(0)};`);
}

function pageOf(run: RecordedRun): string {
  const packed = deflateRawSync(encodeRun(run), { level: 9 });
  const parts: Readonly<Record<string, string>> = {
    title: `<title>${escapeHtml(run.recording.title)}</title>`,
    style: `<style>\n${pagePart('page.css')}</style>`,
    data: `<script type="text/plain" id="data">${Buffer.from(packed).toString('base64')}</script>`,
    // Escape text that would end the script element early.
    script: `<script type="module">\n${pageScript().replace(/<\/(?=script)/gi, '<\\/')}\n</script>`,
  };
  return pagePart('page.html').replace(/<!-- (\w+) -->/g, (placeholder, name: string) => {
    const part = parts[name];
    if (part === undefined) throw new Error(`page.html has the unknown placeholder ${placeholder}`);
    return part;
  });
}

/** Maximum length of a case on the page, in characters. */
const CASE_MAX = 20_000;

/** The page of a run. `story` exists when it violated a rule. `command` repeats the run. */
export function pageOfRun(
  { request }: Case,
  result: RunResult,
  recorder: RunRecorder,
  command: string,
  story: Story | undefined,
): string {
  const { seed, hosts, profile, workload, planted, durationMs, faults, operations } = request;
  const { tables, ...recorded } = recorder.finish(result.virtualMs);
  const workBegin = Math.round(result.workAtMs * 1_000);
  const { counts } = result;
  const caseText = faults === undefined && operations === undefined ? '' : formatCase({ request });
  const recording: Recording = {
    title: `n3x-sim seed ${seed}: ${hosts} hosts, ${profile}, ${workload}${story === undefined ? '' : `, violated ${story.rule}`}`,
    command,
    facts: [
      ['profile', profile],
      ['workload', workload],
      ...(planted === undefined ? [] : [['planted bug', planted] as const]),
      ['virtual time', `${(result.virtualMs / 1_000).toFixed(1)} s`],
      ...Object.entries(counts).map(([name, value]) => [splitCamelCase(name), String(value)] as const),
      ['digest', result.digest],
      ...(caseText !== '' && caseText.length <= CASE_MAX ? [['case', caseText] as const] : []),
    ],
    ...recorded,
    endUs: Math.max(1, Math.round(result.virtualMs * 1_000)),
    workUs: [workBegin, Math.min(workBegin + durationMs * 1_000, Math.round(result.virtualMs * 1_000))],
    ...(story === undefined ? {} : { verdict: verdictOf(story) }),
  };
  return pageOf({ recording, tables });
}

function splitCamelCase(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
}

function verdictOf({ rule, message, atMs, happenedMs, meaning, votes, leaders, faults, chart }: Story): RunOutcome {
  const section = (title: string, lines: readonly string[], isChart = false) => ({ title, lines, isChart });
  return {
    rule,
    message,
    atUs: Math.round(atMs * 1_000),
    happenedUs: Math.round(happenedMs * 1_000),
    sections: [
      section('What should hold', [meaning.promise]),
      section('What this means', [meaning.broken]),
      section('Votes', votes),
      section('Faults that may matter', faults),
      section('Leaders', leaders),
      section('Message chart', chart, true),
    ],
  };
}
