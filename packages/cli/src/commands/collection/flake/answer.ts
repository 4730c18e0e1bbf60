/**
 * `__read-flake`: evaluates a flake for n3xd. It reads the request ("question") as JSON from standard input, and writes
 * the answer to standard output.
 */
import { text } from 'node:stream/consumers';
import {
  FLAKE_BYTES_MAX,
  type FlakeContent,
  type FlakeQuestion,
  flakeQuestionSchema,
} from '@n3x/core/api/flake-content';
import { parseJson } from '@n3x/core/base/json';
import { UsageError } from '../../../sdk/errors/usage-error.ts';
import type { Terminal } from '../../../terminal/terminal.ts';
import { readCollections } from './collections.ts';
import { candidatesOf, checkChangedGuests, keepUnchanged } from './guests.ts';
import { flakeGroups } from './options.ts';
import { FlakeError, invalidFlake, Programs } from './programs.ts';
import { namedSource } from './source.ts';
import { Systems } from './systems.ts';

/**
 * Reads the flake's collections and hosts. Guests whose system is unchanged keep their old flake references, and new or
 * changed ones are evaluated to find errors early.
 */
async function contentOf(terminal: Terminal, question: FlakeQuestion): Promise<FlakeContent> {
  const programs = new Programs(terminal, question.nix, question.timeoutMs);
  const source = await namedSource(programs, question.flake);
  const { collections = [], hosts } = await readCollections(programs, flakeGroups(terminal), source, question);
  const declared = collections.flatMap(({ objects }) => objects);
  const comparisonInputs = {
    programs,
    source,
    systems: new Systems(programs, terminal.env),
    sources: question.sources,
  };
  await keepUnchanged(comparisonInputs, candidatesOf(declared, question.existing, source));
  await checkChangedGuests(comparisonInputs, declared, question.existing);
  return { collections: collections.map(({ collection, objects }) => ({ name: collection, objects })), hosts };
}

/** Answers one request. A `FlakeError` is written as an answer too, instead of being thrown. */
export async function answer(terminal: Terminal): Promise<void> {
  const question = flakeQuestionSchema.safeParse(parseJson(await text(terminal.stdin))).data;
  if (question === undefined)
    throw new UsageError('this command is for the n3xd of the same version: use "n3xctl diff --flake"');
  try {
    const content = JSON.stringify({ content: await contentOf(terminal, question) });
    if (Buffer.byteLength(content) > FLAKE_BYTES_MAX)
      throw invalidFlake('the collections of the flake have more than 32 MiB');
    terminal.stdout.write(content);
  } catch (error) {
    if (!(error instanceof FlakeError)) throw error;
    terminal.stdout.write(JSON.stringify({ problem: error.problem }));
  }
}
