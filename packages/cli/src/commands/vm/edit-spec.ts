/** Lets the user edit a VM's spec as YAML in their editor. */
import { spawn } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES } from '@n3x/core/base/errors';
import { decodeText } from '@n3x/core/base/text-file';
import { CommandFailure } from '../../output/error-report.ts';
import { stringify } from '../../output/yaml.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { readSmallFile } from '../../sdk/requests/small-file.ts';
import { checkedSpec } from '../../sdk/requests/vm-request.ts';
import { readYamlValue } from '../../sdk/requests/yaml-input.ts';
import type { Terminal } from '../../terminal/terminal.ts';

function runEditor(command: string, file: string, env: Terminal['env']): Promise<number> {
  return new Promise((resolve, reject) => {
    // The editor command may include flags, as in `code --wait`, so a shell splits it. The file is passed as `$1`, so
    // that the shell does not interpret its name.
    const child = spawn('sh', ['-c', `${command} "$1"`, 'sh', file], {
      stdio: 'inherit',
      env: { ...process.env, ...env },
    });
    child.once('exit', (code) => resolve(code ?? 1));
    child.once('error', reject);
  });
}

/**
 * Opens the spec in `$VISUAL` or `$EDITOR`, and returns the edited spec after validating it. An invalid file is kept,
 * and the error names it. Rejects with `CommandFailure` or `UsageError`.
 */
export async function editSpec(terminal: Terminal, name: string, spec: VmView['spec']): Promise<VmView['spec']> {
  const editor = terminal.env['VISUAL'] ?? terminal.env['EDITOR'];
  if (editor === undefined || editor.trim() === '') {
    throw new UsageError('no editor: set EDITOR', `for example: EDITOR=vi n3xctl vm edit ${name}`);
  }
  const directory = await mkdtemp(join(tmpdir(), 'n3xctl-edit-'));
  const file = join(directory, `${name}.yaml`);
  await writeFile(
    file,
    `# The spec of ${name}. Save and leave the editor to change it; an unchanged file changes nothing.\n${stringify(spec)}`,
  );
  const code = await runEditor(editor, file, terminal.env);
  if (code !== 0) {
    await rm(directory, { recursive: true, force: true });
    throw new CommandFailure(ERROR_CODES.invalid, `nothing was changed: the editor ended with code ${code}`);
  }
  try {
    const edited = await checkedSpec(readYamlValue(decodeText(readSmallFile(file))));
    await rm(directory, { recursive: true, force: true });
    return edited;
  } catch (error) {
    const why = error instanceof Error ? error.message.split('\n')[0] : String(error);
    throw new CommandFailure(
      ERROR_CODES.invalid,
      `invalid spec: ${why}. Nothing was changed; your text is in ${file}`,
      { cause: error },
    );
  }
}
