/** The program's entry: joins {@link run} to this process. */
import { run } from './program.ts';

const interrupt = new AbortController();
const interrupted = (): void => {
  interrupt.abort();
  // Whatever still holds the process after an interrupt is not worth waiting for.
  setTimeout(() => process.exit(130), 500).unref();
};
process.once('SIGINT', interrupted);
/** Signals that a command which runs another one passes on. */
const PASSED_ON = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2'] as const;

function takeSignals(handler: (signal: NodeJS.Signals) => void): () => void {
  process.removeListener('SIGINT', interrupted);
  for (const signal of PASSED_ON) process.on(signal, handler);
  return () => {
    for (const signal of PASSED_ON) process.removeListener(signal, handler);
    process.once('SIGINT', interrupted);
  };
}

function delayExit(): Disposable {
  const giveBack = takeSignals(() => {
    giveBack();
    interrupt.abort();
  });
  return { [Symbol.dispose]: () => (interrupt.signal.aborted ? interrupted() : giveBack()) };
}

process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  // A reader that closes early, like `head`, is no failure.
  if (error.code === 'EPIPE') process.exit(0);
  const reason = error.code === 'ENOSPC' ? 'no space left on the device' : error.message;
  process.stderr.write(`n3xctl: cannot write the output: ${reason}\n`, () => process.exit(1));
});
// Without standard error there is no way to report anything. The exit code still counts.
process.stderr.on('error', () => undefined);

void run(process.argv.slice(2), {
  stdout: process.stdout,
  stderr: process.stderr,
  stdin: process.stdin,
  env: process.env,
  cwd: process.cwd(),
  startedAtMs: 0,
  interrupted: interrupt.signal,
  takeSignals,
  delayExit,
}).then((code) => {
  process.exitCode = code;
});
