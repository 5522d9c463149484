/* Three translations, before the values are parsed: YAML 1.1 booleans, durations in
 * nanoseconds, and numbers outside kvd's bounds. Nothing fails here: a text that is not
 * recognized is left for the parser to reject. */
#include "node/config/settings_etcd.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/duration.h"
#include "base/mem.h"
#include "base/number.h"

/* In a file, etcd reads a duration without a unit as nanoseconds, and kvd as
 * milliseconds. From NANOSECONDS_MIN on (100 ms, or 28 hours) etcd's reading applies.
 * From AMBIGUOUS_MIN on (10 ms, or 3 hours) either could be meant. */
#define NANOSECONDS_MIN 100000000
#define AMBIGUOUS_MIN   10000000

enum {
    NANOSECONDS = 1,     /* a time.Duration in etcd's file */
    ZERO_IS_DEFAULT = 2, /* in etcd */
    RAISE = 4,           /* etcd also raises a value below the minimum */
    LOWER = 8,           /* a limit whose excess gives clients a clear error */
};

static const struct {
    const char *flag;
    unsigned rules;
} special[] = {
    {"auth-token-ttl", ZERO_IS_DEFAULT},
    {"bcrypt-cost", ZERO_IS_DEFAULT},
    {"max-concurrent-streams", ZERO_IS_DEFAULT},
    {"max-request-bytes", LOWER},
    {"max-txn-ops", LOWER},
    {"snapshot-catchup-entries", ZERO_IS_DEFAULT},
    {"snapshot-count", ZERO_IS_DEFAULT | LOWER},
    {"warning-unary-request-duration", NANOSECONDS},
    {"watch-progress-notify-interval", NANOSECONDS | ZERO_IS_DEFAULT | RAISE},
};

/* Takes both texts; notice may be NULL. */
static void replace(struct setting *setting, char *text, char *notice)
{
    free(setting->text);
    free(setting->notice);
    setting->text = text;
    setting->notice = notice;
}

static void adapt_boolean(struct setting *setting)
{
    static const struct {
        const char *yaml;
        const char *go;
    } words[] = {{"y", "true"},  {"yes", "true"}, {"on", "true"},
                 {"n", "false"}, {"no", "false"}, {"off", "false"}};

    for (size_t i = 0; i < ARRAY_LEN(words); i++) {
        if (strcasecmp(setting->text, words[i].yaml) == 0) {
            replace(setting, mem_strdup(words[i].go), NULL);
        }
    }
}

static void adapt_nanoseconds(struct setting *setting)
{
    uint64_t n = 0;

    if (!setting->unquoted || !number_parse(setting->text, &n) || n < AMBIGUOUS_MIN) {
        return;
    }
    if (n >= NANOSECONDS_MIN) {
        replace(setting, mem_printf("%" PRIu64 "ns", n),
                mem_printf("%" PRIu64 " is read as nanoseconds, as in etcd; add a unit "
                           "to remove this warning",
                           n));
    } else {
        setting->notice = mem_printf("%" PRIu64 " is read as milliseconds, but etcd "
                                     "reads nanoseconds; add a unit",
                                     n);
    }
}

static bool value_of(const struct option *option, const char *text, double *out)
{
    uint64_t n = 0;

    if (option->kind == OPTION_U64 ? number_parse_size(text, &n)
                                   : number_parse(text, &n)) {
        *out = (double)n;
        return true;
    }
    return option->kind == OPTION_MS && duration_read(text, out);
}

static void adapt_bounds(const struct option *option, unsigned rules,
                         struct setting *setting)
{
    const char *text = setting->text;
    uint64_t bare = 0;
    double value;

    if (!value_of(option, text, &value)) {
        return;
    }
    if ((rules & ZERO_IS_DEFAULT) && value == 0) {
        replace(setting, mem_strdup(option->fallback), NULL);
    } else if ((rules & RAISE) && value < (double)option->min &&
               !number_parse(text, &bare)) { /* a bare 5 hardly means 5 ms */
        replace(setting, mem_printf("%" PRIu64 "ms", option->min),
                mem_printf("%s is below the minimum; using %" PRIu64 "ms", text,
                           option->min));
    } else if ((rules & LOWER) && value > (double)option->max) {
        replace(setting, mem_printf("%" PRIu64, option->max),
                mem_printf("%s is above the maximum; using %" PRIu64, text, option->max));
    }
}

void settings_adapt_etcd(struct settings *settings)
{
    for (size_t i = 0; i < options_count(); i++) {
        if (options_at(i)->yes_or_no && settings->items[i].source == SETTING_FILE) {
            adapt_boolean(&settings->items[i]);
        }
    }
    for (size_t i = 0; i < ARRAY_LEN(special); i++) {
        size_t option = options_find(special[i].flag);
        struct setting *setting = &settings->items[option];

        if (setting->text == NULL) {
            continue;
        }
        if (special[i].rules & NANOSECONDS) {
            adapt_nanoseconds(setting);
        }
        adapt_bounds(options_at(option), special[i].rules, setting);
    }
}
