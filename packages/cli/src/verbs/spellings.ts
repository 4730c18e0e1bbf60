/** The words that n3xctl accepts beside the preferred ones. Help and completion leave them out. */
import { EventEmitter } from 'node:events';
import { type Command, Option } from 'commander';

/** The word for each common action, and the other words that work wherever it does. */
export const WORDS = {
  create: ['add', 'new'],
  list: ['ls'],
  show: ['status', 'info', 'inspect', 'describe'],
  set: ['update'],
  delete: ['remove', 'rm', 'del'],
  move: ['migrate', 'mv'],
  copy: ['cp'],
  logs: ['log'],
} as const;
/** A common action. */
export type Action = keyof typeof WORDS;

const GROUPS = new Map<string, readonly string[]>(Object.entries(WORDS));

/** All other words for a verb with this name. */
export function otherWords(name: string, action: string = name): string[] {
  return [action, ...(GROUPS.get(action) ?? [])].filter((word) => word !== name);
}

/** The command below `parent` that a word stands for. */
export function commandNamed(parent: Command, word: string): Command | undefined {
  return parent.commands.find((one) => one.name() === word || one.aliases().includes(word));
}

/**
 * Adds a hidden flag as an alias of the flag named `preferred`, which may belong to a parent command. `value` is the argument
 * to pass on in place of the user's. Without `preferred`, the flag is accepted and ignored.
 */
export function acceptFlag(command: Command, flags: string, preferred?: string, value?: string): Command {
  const option = new Option(flags).hideHelp();
  const event = `option:${option.name()}`;
  // Handlers must see only the preferred flag, so the hidden one stores no value.
  events(command.addOption(option)).removeAllListeners(event);
  return command.on(event, (userValue?: string) => {
    for (let owner: Command | null = command; owner !== null && preferred !== undefined; owner = owner.parent) {
      if (events(owner).emit(`option:${preferred}`, value ?? userValue)) return;
    }
  });
}

/** Commander's types hide that a command emits events. */
function events(command: Command): EventEmitter {
  if (command instanceof EventEmitter) return command;
  throw new TypeError('a command of commander emits no events');
}
