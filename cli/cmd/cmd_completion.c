/* kvctl completion: prints shell completion scripts. The scripts call kvctl for
 * candidates every time, so they always match the installed version. */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "cli/command.h"
#include "cli/complete.h"

/* The first line of kvctl's reply is the completion type; see cli/complete.h. */
static const char bash_script[] =
    "# bash completion of kvctl\n"
    "_kvctl() {\n"
    "    local IFS=$'\\n' line cur=${COMP_WORDS[COMP_CWORD]} lines i\n"
    "    COMPREPLY=()\n"
    "    mapfile -t lines < <(\"${COMP_WORDS[0]}\" completion words -- \\\n"
    "        \"${COMP_WORDS[@]:1:COMP_CWORD}\" 2>/dev/null)\n"
    "    [ \"$cur\" = = ] && cur=\n"
    "    case ${lines[0]} in\n"
    "    files) compopt -o filenames; COMPREPLY=($(compgen -f -- \"$cur\")) ;;\n"
    "    folders) compopt -o filenames; COMPREPLY=($(compgen -d -- \"$cur\")) ;;\n"
    "    commands) COMPREPLY=($(compgen -c -- \"$cur\")) ;;\n"
    "    *)\n"
    "        for line in \"${lines[@]:1}\"; do\n"
    "            printf -v line %q \"${line%%$'\\t'*}\"\n"
    "            COMPREPLY+=(\"$line\")\n"
    "        done\n"
    "        [ ${#COMPREPLY[@]} = 1 ] && [[ ${COMPREPLY[0]} == */ ]] && compopt -o "
    "nospace\n"
    "        ;;\n"
    "    esac\n"
    "    # readline treats the text after a colon as a separate word\n"
    "    if [[ $cur == *:* && $COMP_WORDBREAKS == *:* ]]; then\n"
    "        for i in \"${!COMPREPLY[@]}\"; do\n"
    "            COMPREPLY[i]=${COMPREPLY[i]#\"${cur%\"${cur##*:}\"}\"}\n"
    "        done\n"
    "    fi\n"
    "}\n"
    "complete -F _kvctl kvctl\n";

static const char zsh_script[] =
    "#compdef kvctl\n"
    "_kvctl() {\n"
    "    local -a lines names\n"
    "    local line name\n"
    "    lines=(\"${(@f)$(\"${words[1]}\" completion words -- \\\n"
    "        \"${(@Q)words[2,CURRENT]}\" 2>/dev/null)}\")\n"
    "    case $lines[1] in\n"
    "    files) _files ;;\n"
    "    folders) _files -/ ;;\n"
    "    commands) _command_names ;;\n"
    "    keys)\n"
    "        compadd -S '' -- \"${(@)${(@)lines[2,-1]}%%$'\\t'*}\" ;;\n"
    "    *)\n"
    "        for line in \"${(@)lines[2,-1]}\"; do\n"
    "            name=${line%%$'\\t'*}\n"
    "            names+=(\"${name//:/\\\\:}:${line#*$'\\t'}\")\n"
    "        done\n"
    "        _describe kvctl names ;;\n"
    "    esac\n"
    "}\n"
    "if [ \"$funcstack[1]\" = _kvctl ]; then _kvctl; else compdef _kvctl kvctl; fi\n";

static const char fish_script[] =
    "# fish completion of kvctl\n"
    "function __kvctl_complete\n"
    "    set -l words (commandline -opc) (commandline -ct)\n"
    "    set -l lines ($words[1] completion words -- $words[2..-1] 2>/dev/null)\n"
    "    switch \"$lines[1]\"\n"
    "        case files\n"
    "            __fish_complete_path (commandline -ct)\n"
    "        case folders\n"
    "            __fish_complete_directories (commandline -ct) ''\n"
    "        case commands\n"
    "            __fish_complete_command\n"
    "        case '*'\n"
    "            printf '%s\\n' $lines[2..-1]\n"
    "    end\n"
    "end\n"
    "complete -c kvctl -f -a '(__kvctl_complete)'\n";

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    static const struct {
        const char *shell;
        const char *script;
    } scripts[] = {{"bash", bash_script}, {"zsh", zsh_script}, {"fish", fish_script}};
    size_t n = 0;

    (void)values;
    (void)n_args;
    if (strcmp(args[0], "words") == 0 && session->child != NULL) {
        while (session->child[n] != NULL) {
            n++;
        }
        complete(session, (const char **)session->child, n);
        return EXIT_OK;
    }
    for (size_t i = 0; i < ARRAY_LEN(scripts); i++) {
        if (strcmp(args[0], scripts[i].shell) == 0) {
            fputs(scripts[i].script, session->printer.out);
            return EXIT_OK;
        }
    }
    return command_fail(err, EXIT_ARGUMENTS, "\"%s\" is not bash, zsh or fish", args[0]);
}

const struct command command_completion = {
    .name = "completion",
    .args = "bash|zsh|fish",
    .summary = "print a shell completion script",
    .details =
        "The script completes commands, options and option values. If the cluster\n"
        "responds quickly, it also completes keys (up to the next slash),\n"
        "members, users, roles and locks.\n\n"
        "Examples:\n"
        "  source <(kvctl completion bash)       # in ~/.bashrc\n"
        "  source <(kvctl completion zsh)        # in ~/.zshrc, after compinit\n"
        "  kvctl completion fish | source        # in ~/.config/fish/config.fish\n",
    .output = OUTPUT_TEXT,
    .args_min = 1,
    .args_max = 1,
    .takes_child = true,
    .offline = true,
    .run = run,
};
