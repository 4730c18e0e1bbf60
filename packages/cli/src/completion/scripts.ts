/**
 * Completion scripts for shells. They only ask n3xctl for the completions at the cursor, so that all shells behave
 * alike and a new flag needs no new script. Each line of n3xctl's answer is a word, a tab and a description, or else
 * `:file` or `:directory`.
 */

import type { SHELLS } from '../sdk/requests/choices.ts';

const BASH = `# Completion of n3xctl for bash. Load it with: source <(n3xctl completion bash)
_n3xctl() {
  local line current=\${COMP_WORDS[COMP_CWORD]}
  # bash takes the = of --flag=value for a word.
  [[ $current == '=' ]] && current=''
  # It also leaves quotes and ~ as they were typed.
  local words=("\${COMP_WORDS[@]:1:COMP_CWORD}")
  words=("\${words[@]//[\\"\\']/}")
  words=("\${words[@]/#\\~\\//$HOME/}")
  COMPREPLY=()
  while IFS= read -r line; do
    case $line in
      :file) compopt -o filenames; mapfile -t COMPREPLY < <(compgen -f -- "$current") ;;
      :directory) compopt -o filenames; mapfile -t COMPREPLY < <(compgen -d -- "$current") ;;
      *) COMPREPLY+=("\${line%%$'\\t'*}") ;;
    esac
  done < <(n3xctl __complete -- "\${words[@]}" 2>/dev/null)
  # A value or a path follows without a space.
  if [[ \${COMPREPLY[0]-} == *[=:] ]]; then compopt -o nospace +o filenames; fi
}
complete -F _n3xctl n3xctl
`;

const ZSH = `#compdef n3xctl
# Completion of n3xctl for zsh. Load it with: source <(n3xctl completion zsh)
_n3xctl() {
  local line word about
  local -a entries starts
  for line in "\${(@f)$(n3xctl __complete -- "\${(@Q)words[2,CURRENT]}" 2>/dev/null)}"; do
    case $line in
      '') ;;
      :file) _files ;;
      :directory) _files -/ ;;
      *[=:]$'\\t') starts+=("\${line%?}") ;;
      *)
        word=\${line%%$'\\t'*}
        about=\${line#*$'\\t'}
        entries+=("\${word//:/\\\\:}\${about:+:$about}") ;;
    esac
  done
  (( $#starts )) && compadd -S '' -a starts
  (( $#entries )) && _describe -t n3xctl 'n3xctl' entries
}
if [[ $funcstack[1] == _n3xctl ]]; then
  _n3xctl "$@"
else
  (( $+functions[compdef] )) || { autoload -Uz compinit && compinit; }
  compdef _n3xctl n3xctl
fi
`;

const FISH = `# Completion of n3xctl for fish. Load it with: n3xctl completion fish | source
function __n3xctl_complete
    set -l words (commandline -opc)
    set -e words[1]
    set -l current (commandline -ct)
    for line in (n3xctl __complete -- $words "$current" 2>/dev/null)
        switch $line
            case :file
                __fish_complete_path "$current"
            case :directory
                __fish_complete_directories "$current"
            case '*'
                echo $line
        end
    end
end
complete -c n3xctl -f -a '(__n3xctl_complete)'
`;

/** The script of each shell. */
export const SCRIPTS: Readonly<Record<(typeof SHELLS)[number], string>> = { bash: BASH, zsh: ZSH, fish: FISH };
