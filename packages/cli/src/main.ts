/** The entry point of n3xctl: connects {@link run} to this process's streams and signals. */
import { run } from './program.ts';

const interrupt = new AbortController();
const onInterrupt = (): void => {
  interrupt.abort();
  // Exit after half a second, even if something still keeps the process alive.
  setTimeout(() => process.exit(130), 500).unref();
};
process.once('SIGINT', onInterrupt);
/** The signals that `takeSignals` hands to a command, for example to forward them to a child process. */
const FORWARDED_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2'] as const;

/** Sends the signals to `handler` instead of the default handling. Returns a function that restores the default. */
function takeSignals(handler: (signal: NodeJS.Signals) => void): () => void {
  process.removeListener('SIGINT', onInterrupt);
  for (const signal of FORWARDED_SIGNALS) process.on(signal, handler);
  return () => {
    for (const signal of FORWARDED_SIGNALS) process.removeListener(signal, handler);
    process.once('SIGINT', onInterrupt);
  };
}

/**
 * Makes the first signal abort the command without forcing an exit, until the result is disposed. That gives the
 * command time to clean up.
 */
function delayExit(): Disposable {
  const restoreSignals = takeSignals(() => {
    restoreSignals();
    interrupt.abort();
  });
  return { [Symbol.dispose]: () => (interrupt.signal.aborted ? onInterrupt() : restoreSignals()) };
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
  // Node opens it at the first use.
  get stdin() {
    return process.stdin;
  },
  env: process.env,
  cwd: process.cwd(),
  startedAtMs: 0,
  interrupted: interrupt.signal,
  takeSignals,
  delayExit,
}).then((code) => {
  process.exitCode = code;
});
