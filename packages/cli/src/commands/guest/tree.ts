/** The verbs of `vm` that log into a guest. */
import { type Command, Option } from 'commander';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { type AddVerb, repeated } from '../../verbs/verb.ts';

const VM = ['<vm>', 'name of the VM'] as const;

/**
 * Throws if n3xctl has parsed part of the guest's command as its own flags. Without `--`, it would silently take `-q`
 * out of `grep -q`.
 */
function refuseTakenFlags({ args, parent }: Command): void {
  const rawWords: unknown = Reflect.get(parent?.parent ?? {}, 'rawArgs');
  const command = args.slice(1);
  // Nothing was taken if the typed words end with exactly the parsed command.
  if (!Array.isArray(rawWords) || rawWords.slice(-command.length).every((word, at) => word === command[at])) return;
  throw new UsageError(
    `write -- before the command, so that it gets its flags: n3xctl vm exec ${args[0]} -- ${command[0]} ...`,
  );
}

/** Adds `vm ssh`, `vm exec`, `vm copy` and `vm port-forward`. */
export function addLogins(add: AddVerb): void {
  const ssh = add({
    name: 'ssh',
    description: 'log into the guest, or run a command there',
    examples: ['n3xctl vm ssh web', 'n3xctl vm ssh web -- journalctl -b', 'n3xctl vm ssh web -u alice'],
    notes: 'This runs your ssh through n3xd. The guest needs no address, and any host will do.',
    load: async () => (await import('./ssh.ts')).ssh,
  })
    .usage('[options] <vm> [-- command...]')
    .argument(...VM)
    .argument('[command...]', 'command to run in the guest');
  const exec = add({
    name: 'exec',
    description: 'run a program in the guest, with exactly these arguments',
    examples: [
      'n3xctl vm exec web -- systemctl status nginx',
      'n3xctl vm exec web -t -- top',
      'n3xctl vm exec db -e PGUSER=shop -w /tmp -- psql < dump.sql',
    ],
    notes: 'No shell reads the arguments. For pipes, run sh -c "...". n3xctl ends with the exit code of the program.',
    load: async () => (await import('./ssh.ts')).exec,
  })
    .usage('[options] <vm> -- <command...>')
    .argument(...VM)
    .argument('<command...>', 'program and its arguments')
    .option('-t, --tty', 'give the program a terminal')
    .option('-n, --no-stdin', 'do not read standard input')
    .addOption(repeated('-e, --env <name[=value]>', 'set a variable; a name alone passes on yours'))
    .option('-w, --workdir <directory>', "working directory (default: the user's home)")
    .hook('preAction', refuseTakenFlags);
  const copy = add({
    name: 'copy',
    description: 'copy files and directories to or from the guest',
    examples: [
      'n3xctl vm copy ./site web:/srv',
      'n3xctl vm copy ./site/. shop.web:/srv/www',
      'n3xctl vm copy web:/var/log/nginx logs',
    ],
    notes: 'It works like cp -r. DIRECTORY/. means its content. Write ./ before a local name with a colon.',
    load: async () => (await import('./copy.ts')).copy,
  })
    .usage('[options] <source...> <target>')
    .argument('<path...>', 'sources, then the target; VM:PATH is a path in a guest');
  const forward = add({
    name: 'port-forward',
    description: 'forward local TCP ports to the guest, until Ctrl-C',
    examples: ['n3xctl vm port-forward db 5432', 'n3xctl vm port-forward web 8080:80 :443'],
    notes: `ssh reaches the guest's localhost, behind its firewall. The network needs no login.
"auto" uses ssh if you can log in. Forwarding continues after a restart or move of the VM.`,
    load: async () => (await import('./port-forward.ts')).portForward,
  })
    .argument(...VM)
    .argument('<port...>', 'PORT, LOCAL:PORT, or :PORT for any free local port')
    .option('--address <ip>', 'local address to listen on', '127.0.0.1')
    .addOption(new Option('--via <way>', 'how to reach the guest').choices(['auto', 'ssh', 'network']).default('auto'));
  for (const verb of [ssh, exec, copy, forward]) {
    verb
      .option('-u, --user <user>', 'user to log in as', 'root')
      .option('-i, --identity <file>', 'private ssh key to log in with');
  }
}
