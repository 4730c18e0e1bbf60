/** Adds the flags that describe a VM's spec to `vm create` and `vm update`. */
import { type Command, Option } from 'commander';
import { EDITABLE_LISTS, type EditableList } from '../../sdk/requests/list-edits.ts';
import { VM_FLAG_GROUPS, VM_FLAGS } from '../../sdk/requests/vm-flags.ts';
import { acceptFlag } from '../../verbs/spellings.ts';
import { repeated } from '../../verbs/verb.ts';

/** The flags that describe a VM without its own flake, and so conflict with `--flake`. */
const NON_FLAKE_FLAGS = VM_FLAGS.filter(({ inline }) => inline).map(({ name }) => name);

/**
 * Adds `--add-*` and `--remove-*` for one list. Help lists these pairs only for the common lists, and mentions the
 * others in a sentence.
 */
function addListEdits(command: Command, { flag, noun, row }: EditableList): void {
  const isShown = row.path[0] !== 'placement' && flag !== 'module';
  const valuePlaceholder = row.usage.slice(row.long.length);
  for (const option of [
    repeated(`--add-${flag}${valuePlaceholder}`, `add to its ${noun}, written like --${flag}`),
    repeated(`--remove-${flag} <name>`, `remove one of its ${noun}`),
  ]) {
    command.addOption(option.helpGroup('Single items of a list:').hideHelp(!isShown));
  }
}

/** Restricts an option to `choices`. The `unlisted` words are accepted too, but help does not show them. */
function setChoices(option: Option, choices: readonly string[], unlisted: readonly string[] = []): void {
  const { parseArg } = option.choices(choices);
  option.argParser((word, before) => (unlisted.includes(word) ? word : parseArg?.(word, before)));
}

/** Adds the flags. For an update, flags with fixed choices also take the word that removes their setting. */
export function withVmFlags(command: Command, use: 'create' | 'update'): Command {
  for (const [heading, rows] of Object.entries(VM_FLAG_GROUPS)) {
    for (const { usage, help, form, removes } of rows) {
      const { repeats, choices, unlisted } = form;
      const option = (repeats ? repeated(usage, help) : new Option(usage, help)).helpGroup(heading);
      if (choices) setChoices(option, use === 'update' ? [...choices, ...removes] : choices, unlisted);
      command.addOption(option.long === '--flake' ? option.conflicts(NON_FLAKE_FLAGS) : option);
    }
  }
  if (use === 'update') for (const list of EDITABLE_LISTS) addListEdits(command, list);
  return acceptFlag(command, '--publish <ports>', 'forward');
}
