/** The commands of a page of the manual, with the output that the page shows for each. */

/** A command after a prompt like `n1$`. */
export interface Step {
  readonly host: string;
  readonly command: string;
  /** The lines up to the next prompt or the end of the block. */
  readonly shown: string;
}

/** All steps in the fenced blocks of a Markdown text. Throws if a block begins without a prompt, since nothing would run it. */
export function stepsOf(markdown: string): Step[] {
  return [...markdown.matchAll(/^```.*\n([\s\S]*?)^```$/gm)].flatMap(([, block = '']) =>
    block.split(/^(?=\w+\$ )/m).map((part) => {
      const [, host, command, shown = ''] = /^(\w+)\$ (.+)\n([\s\S]*)$/.exec(part) ?? [];
      if (host === undefined || command === undefined) throw new Error(`a block has no prompt: ${part}`);
      return { host, command, shown };
    }),
  );
}

/** Parts of an output that differ from run to run, and the word that replaces each. */
export type Variables = readonly (readonly [RegExp, string])[];

/**
 * Whether `printed` is what a page shows, apart from `variables`, empty lines and the width of columns. `...` stands for any
 * text within a line, and alone for any number of lines.
 */
export function fits(shown: string, printed: string, variables: Variables = []): boolean {
  const linesOf = (text: string) =>
    variables
      .reduce((rest, [pattern, word]) => rest.replace(pattern, word), text)
      .split('\n')
      .map((line) => line.trim().replace(/\s+/g, ' '))
      .filter((line) => line !== '');
  const patternOf = (line: string) =>
    line === '...' ? '(?:.*\n)*' : `${line.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&').replaceAll('\\.\\.\\.', '.*')}\n`;
  const text = linesOf(printed).map((line) => `${line}\n`);
  return new RegExp(`^${linesOf(shown).map(patternOf).join('')}$`).test(text.join(''));
}
