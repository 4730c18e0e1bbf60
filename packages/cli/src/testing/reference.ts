/** The table of commands in `docs/reference/cli.md`, from the command tree. */
import { allVerbs, type FoundVerb } from './tree.ts';

/** A table in Markdown. */
export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) =>
    `|${cells.map((cell) => ` ${cell.replaceAll('|', '\\|')} |`.replace('  |', ' |')).join('')}`;
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n');
}

/** Every verb by noun. */
export function reference(): string {
  const nounOf = ({ path, command }: FoundVerb) =>
    path.includes(' ') || command.commands.length > 0 ? path.replace(/ .*/, '') : '';
  const nouns = [...Map.groupBy(allVerbs(), nounOf)].sort(([a], [b]) => Number(a === '') - Number(b === ''));
  const rows = nouns.map(([noun, own]) => {
    const verbs = own.map(({ path }) => path.slice(noun.length).trim());
    const list = verbs.map((verb) => (verb === '' ? 'no verb' : `\`${verb}\``)).join(', ');
    return [noun === '' ? 'no noun' : `\`${noun}\``, list];
  });
  return table(['noun', 'verbs'], rows);
}
