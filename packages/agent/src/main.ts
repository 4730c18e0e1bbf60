/** n3xd's entry point: flags, signals and the end of the process. */
import { join } from 'node:path';
import { describeError } from '@n3x/core/base/errors';
import { Command, Option } from 'commander';
import { N3X_VERSION } from './base/version.ts';
import { checkConfig, loadConfig, withMemberName } from './config/load.ts';
import { Daemon } from './daemon/daemon.ts';
import { EXIT_CONFIG, exitCode, startExitCode } from './daemon/exit-code.ts';
import { createJournal, type Journal } from './daemon/journal.ts';
import { keepExtendingTimeout, notifyService, serveWatchdog } from './daemon/service-notify.ts';
import { addOfflineVerbs } from './recovery/command-line.ts';
import { readIdentity } from './store/identity.ts';
import { installedName } from './store/installed.ts';

/** Default path of the configuration file. */
const DEFAULT_CONFIG = '/etc/n3x/n3xd.toml';
/** Time limit in ms for stopping, not counting guests that shut down. Afterwards the process ends anyway. */
const STOP_TIMEOUT_MS = 15_000;

interface Flags {
  readonly config: string;
  readonly checkConfig?: boolean;
}

function printError(error: unknown): void {
  process.stderr.write(`n3xd: ${describeError(error)}\n`);
}

/**
 * Converts an error of the command line's parser to the usual form. The parser puts a suggestion on a separate line.
 */
function formatUsageError(text: string): string {
  const [what = '', ...more] = text
    .trim()
    .replace(/^error: /, '')
    .replace(/^too many arguments\. Expected 0 arguments but got \d+: (.*)\.$/, "unknown command '$1': see n3xd --help")
    .split('\n');
  return `n3xd: ${[what, ...more.map((line) => line.replace('Did you', 'did you'))].join(' ')}\n`;
}

async function check(path: string): Promise<number> {
  const result = await checkConfig(path);
  if (result.ok) {
    process.stdout.write(`${path}: ok\n`);
    return 0;
  }
  for (const problem of result.problems) process.stderr.write(`n3xd: ${problem}\n`);
  return EXIT_CONFIG;
}

async function run(path: string): Promise<void> {
  const configured = await loadConfig(path);
  const identity = await readIdentity(join(configured.config.dataDir, 'identity.json'));
  const given = configured.values.name ?? (await installedName(configured.config.dataDir));
  const loaded = withMemberName(configured, identity?.cluster?.name ?? given);
  const { log, name } = loaded.config;
  const journal: Journal = createJournal({ level: log.level, format: log.format, host: name }, () => process.exit(1));
  const fatalHandler = (event: string) => (error: unknown) =>
    journal.fatal(event, { message: describeError(error), stack: error instanceof Error ? error.stack : undefined });
  process.on('uncaughtException', fatalHandler('daemon.defect'));
  process.on('unhandledRejection', fatalHandler('daemon.defect'));
  const notifyOptions = { journal };
  const endStartExtension = keepExtendingTimeout(notifyOptions);
  const daemon = await Daemon.start(loaded, journal);
  endStartExtension();
  const stop = async (signal: string): Promise<void> => {
    journal.log('info', 'daemon.stopping', { signal });
    void notifyService('STOPPING=1', notifyOptions);
    const endStopExtension = keepExtendingTimeout(notifyOptions);
    await daemon.shutDownGuests();
    endStopExtension();
    const exitLate = () => {
      journal.log('error', 'daemon.stopLate', {
        message: `did not stop within ${STOP_TIMEOUT_MS / 1000} s: exiting now`,
      });
      process.exit(1);
    };
    setTimeout(exitLate, STOP_TIMEOUT_MS).unref();
    await daemon.stop();
    process.exit(0);
  };
  for (const signal of ['SIGTERM', 'SIGINT']) {
    process.on(signal, () => void stop(signal).catch(fatalHandler('daemon.stopFailed')));
  }
  const reload = async (): Promise<void> => {
    await notifyService('RELOADING=1', notifyOptions);
    // An invalid file changes nothing: the daemon keeps its current configuration.
    await daemon
      .reload()
      .catch((error: unknown) => journal.log('error', 'daemon.reloadFailed', { message: describeError(error) }));
    await notifyService('READY=1', notifyOptions);
  };
  process.on('SIGHUP', () => void reload());
  journal.log('info', 'daemon.ready', {
    version: N3X_VERSION,
    socket: loaded.config.api.socket,
    peerId: daemon.peerId,
  });
  await notifyService('READY=1', notifyOptions);
  serveWatchdog(notifyOptions);
}

const program = new Command('n3xd')
  .description('The n3x daemon: one per host.')
  .version(N3X_VERSION)
  .option('--config <file>', 'configuration file', DEFAULT_CONFIG)
  .option('--check-config', 'check the configuration file and exit: 0 if it is valid, 2 with one line per problem')
  .allowExcessArguments(false)
  .configureOutput({ outputError: (text, write) => write(formatUsageError(text)) })
  .exitOverride((error) => process.exit(error.exitCode === 0 ? 0 : EXIT_CONFIG))
  .showSuggestionAfterError()
  .action(async (flags: Flags) => {
    if (flags.checkConfig === true) process.exitCode = await check(flags.config);
    else await run(flags.config).catch((error: unknown) => exitWithError(error, startExitCode(error)));
  });
program
  .command('doctor')
  .description('check this host without its daemon; changes nothing, and exits with 1 if something is bad')
  .option('--token <token>', 'also check whether it could join with this token; - reads standard input')
  .option('--json', 'print the findings as JSON')
  .addOption(new Option('--support').hideHelp())
  .action(async (_: unknown, self: Command) => {
    const { diagnose } = await import('./daemon/offline-diagnosis.ts');
    const { output, code } = await diagnose(self.optsWithGlobals()).catch(fail);
    // Exit explicitly, because a check that timed out may still be running.
    process.stdout.write(output, () => process.exit(code));
  });
program
  .command('installer')
  .description('wait for "n3xctl host accept", and then install this machine; for the installer image only')
  .option(
    '--server <address...>',
    'boot servers, as /ip4/ADDRESS/tcp/PORT/p2p/KEY (default: n3x.server= of the kernel)',
  )
  .action(async ({ server }: { readonly server?: string[] }) => {
    await (await import('./installer/run.ts')).runInstaller(server).catch(fail);
  });
addOfflineVerbs(program, (work) => work.catch(fail));
await program.parseAsync();

/** Ends the process with a one-line error. */
function fail(error: unknown): never {
  exitWithError(error, exitCode(error));
}

function exitWithError(error: unknown, code: number): never {
  printError(error);
  process.exit(code);
}
