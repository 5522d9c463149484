# Converts the help text of kvd or kvctl to a man page in roff.
#
# The text starts with "NAME: summary" and the usage. After that, the form of a line determines its
# meaning: "Examples:" or "WORDS:" starts a section, any other "Words:" a subsection, and an
# indented line that starts with a dash an option. Other indented lines are literal; the rest are
# paragraphs.
#
# Variables: section=N (manual section), version=TEXT, see="kvd(8), kvctl(1)", and keys=1 to print
# options as configuration file keys, without dashes. A command's page refers to kvctl(1) instead
# of repeating the global options.

function roff(text) {
    gsub(/\\/, "\\e", text)
    gsub(/-/, "\\-", text)
    gsub(/'/, "\\(aq", text)
    gsub(/`/, "\\(ga", text)
    gsub(/\^/, "\\(ha", text)
    gsub(/~/, "\\(ti", text)
    return text
}

function say(text) {
    if (blank) print ""
    blank = 0
    print (text ~ /^\./ ? "\\&" : "") roff(text)
}

# ---- the top of the page ----

# "kvctl get: read a key", or "kvctl is the command-line client".
function begin(text,    name) {
    if (match(text, /: /)) {
        name = substr(text, 1, RSTART - 1)
        text = substr(text, RSTART + 2)
    } else {
        name = substr(text, 1, index(text, " ") - 1)
        text = substr(text, index(text, " ") + 1)
        sub(/^is the /, "", text)
    }
    of_command = name ~ / /
    gsub(/ /, "-", name)
    sub(/\.$/, "", text)
    printf ".TH %s %d \"\" \"kvd %s\"\n", roff(toupper(name)), section, version
    # No hyphenation or justification. groff 1.23 restores both from HY and AD after a tag.
    print ".nr HY 0\n.ds AD l\n.nh\n.ad l"
    printf ".SH NAME\n%s \\- %s\n", roff(name), roff(text)
}

# "kvctl get [OPTIONS] KEY": bold up to the first placeholder.
function synopsis(line,    at) {
    sub(/   +.*/, "", line)
    at = match(line, / ([[A-Z]|.*\|)/)
    if (!at) at = length(line) + 1
    print "\\fB" roff(substr(line, 1, at - 1)) "\\fR" roff(substr(line, at))
}

function usage(line) {
    sub(/^(Usage:)? +/, "", line)
    if (used != "" && line ~ /^kvd/) {
        synopsis(used)
        print ".br"
        used = ""
    }
    used = used (used != "" ? " " : "") line
}

# ---- parts of the body ----

function end_literal() {
    if (literal) print ".fi\n.RE"
    if (blank) paragraph = 1
    literal = blank = 0
}

function title(macro, text) {
    end_literal()
    print macro " " roff(text)
    entry = 0
    paragraph = 1
    lists = macro == ".SS" && section == 1 # commands and what they do
}

# Names in bold, arguments in italics: "-w, --write-out FORMAT".
function option(words,    n, word, i, line) {
    n = split(words, word, " ")
    for (i = 1; i <= n; i++) {
        if (keys) sub(/^--/, "", word[i])
        line = line (i > 1 ? " " : "") \
            (i == 1 || word[i] ~ /^-/ ? "\\fB" : "\\fI") roff(word[i]) "\\fR"
    }
    print ".TP\n" line
    entry = options = 1
}

# Adds the pages of "kvctl lock COMMAND, with list, show" to SEE ALSO.
function relatives(text,    group, n, name, i) {
    group = text
    sub(/ COMMAND.*/, "", group)
    sub(/ /, "-", group)
    sub(/.*, with /, "", text)
    n = split(text, name, ", ")
    for (i = n; i > 0; i--) see = group "-" name[i] "(1), " see
}

function see_also(    n, page, i) {
    print ".SH SEE ALSO"
    n = split(see, page, ", ")
    for (i = 1; i <= n; i++) {
        sub(/\(/, " (", page[i])
        print ".BR " roff(page[i]) (i < n ? "," : "")
    }
}

# ---- line by line ----

state == "" && NF { sub(/^ +/, " "); first = first $0; next }
state == "" { begin(first); state = "top"; next }
/^Usage: / { state = "usage"; print ".SH SYNOPSIS" }
state == "usage" && NF { usage($0); next }
state == "usage" { synopsis(used); state = "top"; next }
state == "top" && NF {
    state = "body"
    if ($0 !~ /^(Options|Examples?):$/) print ".SH DESCRIPTION"
    if ($0 ~ /:$/) paragraph = 1
}

/^See also: / { relatives(substr($0, 11)); next }
/^More help: / { exit }
/^Global options, / && of_command { common = 1; exit }
/^(Options|Global options):$/ { title(".SH", "OPTIONS"); next }
/^Examples?:$/ { title(".SH", "EXAMPLES"); next }
/^[A-Z][A-Z ]*:$/ { title(".SH", substr($0, 1, length($0) - 1)); next }
/^[A-Z][a-z ]*:$/ && of_command && section == 8 { # kvd init, join and supervise
    title(".SH", toupper(substr($0, 1, length($0) - 1)))
    next
}
/^[A-Z][A-Za-z, ]*:$/ && !of_command && paragraph {
    title(".SS", substr($0, 1, length($0) - 1))
    next
}

!literal && /^ +--?[a-z]/ {
    sub(/^ +/, "")
    columns = match($0, /  +/)
    option(columns ? substr($0, 1, columns - 1) : $0)
    if (columns) say(substr($0, RSTART + RLENGTH))
    next
}
lists && /^  [a-z]/ && match(substr($0, 3), /  +/) {
    name = substr($0, 3, RSTART - 1)
    text = substr($0, 2 + RSTART + RLENGTH)
    gsub(/ /, "-", name)
    printf ".TP\n.BR kvctl\\-%s (1)\n", roff(name)
    say(text)
    entry = 1
    next
}
entry && /^                    / { sub(/^ +/, ""); say($0); next }

!NF { entry = 0; if (literal) blank = 1; else paragraph = 1; next }
/^ / {
    if (!literal) print (paragraph ? ".PP\n" : "") ".RS 2\n.nf"
    literal = 1
    paragraph = 0
    sub(/^  /, "")
    say($0)
    next
}
{
    end_literal()
    if (paragraph) print ".PP"
    paragraph = 0
    say($0)
}

END {
    end_literal()
    if (common) {
        print options ? ".PP" : ".SH OPTIONS"
        print "Global options are described in\n.BR kvctl (1)."
    }
    if (see) see_also()
}
