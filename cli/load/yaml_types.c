#include "cli/load/yaml_types.h"

#include <regex.h>
#include <string.h>

#include "base/check.h"

#define TYPED_BYTES_MAX 1024 /* bounds the cost of matching */

#define BOOLEAN                                                                          \
    "yes|Yes|YES|no|No|NO|true|True|TRUE|false|False|FALSE|on|On|ON|off|Off|OFF"
#define SPECIAL "[-+]?\\.(inf|Inf|INF)|\\.(nan|NaN|NAN)"
#define BASED   "[-+]?(0b[01_]+|0o[0-7]+|0x[0-9a-fA-F_]+)"
#define DECIMAL "[-+]?([0-9][0-9_]*(\\.[0-9_]*)?|\\.[0-9][0-9_]*)([eE][-+]?[0-9]+)?"
#define BASE_60 "[-+]?([1-9][0-9_]*(:[0-5]?[0-9])+|[0-9][0-9_]*(:[0-5]?[0-9])+\\.[0-9_]*)"
#define DATE    "[0-9]{4}-[0-9][0-9]?-[0-9][0-9]?([Tt \t]+[0-9][0-9]?(:[0-9][0-9]){2}.*)?"

bool yaml_text_is_typed(const char *text)
{
    static regex_t typed; /* kept until kvctl exits */
    static bool compiled;

    if (!compiled) {
        int rc = regcomp(&typed,
                         "^(" BOOLEAN "|" SPECIAL "|" BASED "|" DECIMAL "|" BASE_60
                         "|" DATE ")$",
                         REG_EXTENDED | REG_NOSUB);

        CHECK(rc == 0);
        compiled = true;
    }
    return strlen(text) <= TYPED_BYTES_MAX && regexec(&typed, text, 0, NULL, 0) == 0;
}
