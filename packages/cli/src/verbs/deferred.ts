/** Declares the verbs of a noun, or a verb's many options, only if the command line names it. All together take long to declare. */
import type { Command } from 'commander';
import type { Terminal } from '../terminal/terminal.ts';

type AddCommands = (parent: Command, terminal: Terminal) => void;

/** The commands that are incomplete, with the function that declares their rest. */
const DEFERRED = new WeakMap<Command, (command: Command) => void>();

/** Leaves the rest of a command's declaration to {@link declareDeferred}. */
export function defer(command: Command, declare: (command: Command) => void): void {
  DEFERRED.set(command, declare);
}

/** Makes the function that adds a noun to the program. Its verbs are deferred. */
export function nounOf(name: string, description: string, addVerbs: AddCommands): AddCommands {
  return (program, terminal) =>
    defer(program.command(name).description(description), (noun) => addVerbs(noun, terminal));
}

/** Completes the commands below `parent` that `words` name. Without `words`, it completes all. */
export function declareDeferred(parent: Command, words?: readonly string[]): void {
  for (const command of parent.commands) {
    if (words?.some((word) => word === command.name() || command.aliases().includes(word)) === false) continue;
    DEFERRED.get(command)?.(command);
    DEFERRED.delete(command);
    declareDeferred(command, words);
  }
}
