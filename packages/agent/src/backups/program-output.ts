/** Turns the output of a program into a stream that its reader paces. */

import { PassThrough, type Writable } from 'node:stream';

/** Yields what `run` writes, and then rejects if `run` has. The signal fires when the reader stops early. */
export async function* outputOf(
  run: (output: Writable, signal: AbortSignal) => Promise<unknown>,
): AsyncGenerator<Buffer, void> {
  const output = new PassThrough();
  const ended = new AbortController();
  const running = run(output, ended.signal);
  const settled = Promise.allSettled([running]).then(() => output.end());
  try {
    yield* output;
    await running;
  } finally {
    ended.abort();
    await settled;
  }
}

/** Yields the records of a stream as text. Each ends with the byte `end`. */
export async function* recordsIn(chunks: AsyncIterable<Buffer>, end: '\n' | '\0'): AsyncGenerator<string, void> {
  const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
  let rest = '';
  for await (const chunk of chunks) {
    const records = (rest + decoder.decode(chunk, { stream: true })).split(end);
    rest = records.pop() ?? '';
    yield* records;
  }
}
