# shellcheck shell=bash
# Completes txadmin, txbench, txcoordd and txagentd. All words come from the programs' own help; no coordinator is asked.

# _assent_options HELP
_assent_options() {
    sed -nE 's/^  (--[a-z_.-]+).*/\1/p' <<<"$1"
}

# _assent_placeholder HELP OPTION prints what the option takes, such as FILE, or nothing.
_assent_placeholder() {
    awk -v option="$2" '$1 == option && /^  --[^ ]+ [^ ]/ { print $2 }' <<<"$1"
}

# Sets `operands` to the words before the cursor that are no options or their values, `help` to the text that applies
# there, and `placeholder` if an option's value is next. Bash splits words at "=" and ":".
_assent_read_words() {
    local word joins=
    help=$("$program" --help 2>/dev/null)
    for word in "${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
        if [[ $word == [=:] ]]; then
            joins=yes
        elif [[ $placeholder || $joins ]]; then
            placeholder='' joins=''
        elif [[ $word == -* ]]; then
            placeholder=$(_assent_placeholder "$help" "$word")
        else
            operands+=("$word")
            [[ $program != *txadmin || ${#operands[@]} != 1 ]] || help=$("$program" "$word" --help 2>/dev/null)
        fi
    done
}

# Prints what may follow txadmin's operands so far.
_assent_next_operands() {
    case ${#operands[@]}:${operands[*]} in
        0: | 1:help) sed -nE 's/^  ([a-z][a-z-]*).*/\1/p' <<<"$help" ;;
        1:*) awk -v verb="${operands[0]}" '$1 == verb && /  / && $2 ~ /^[a-z-]+$/ && /^[^ ]+ [a-z]/ { print $2 }' <<<"$help" ;;
        '2:resolve '*) echo commit abort rollback ;;
        '3:key add '*) echo client agent operator observer coordinator ;;
        '3:resource add '*) sed -nE '/KIND is /{s/.*KIND is //; s/(,| or) / /g; p}' <<<"$help" ;;
    esac
}

_assent() {
    local program=$1 current=$2 help placeholder='' operands=() words=''
    type -P "$program" >/dev/null || program=$(PATH=/usr/local/sbin:/usr/sbin type -P "$1") || return 0
    _assent_read_words
    if [[ $placeholder == *'|'* ]]; then
        words=${placeholder//|/ } current=${current#=}
    elif [[ $placeholder ]]; then
        :
    elif [[ $current == -* || $program != *txadmin ]]; then
        words=$(_assent_options "$help")
    else
        words=$(_assent_next_operands)
    fi
    mapfile -t COMPREPLY < <(compgen -W "$words" -- "$current")
}

# Where there is no word to offer, bash offers files.
complete -o default -F _assent txadmin txbench txcoordd txagentd
