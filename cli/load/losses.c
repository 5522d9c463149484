#include "cli/load/losses.h"

#include <stdlib.h>

#include "base/invisible.h"
#include "base/mem.h"
#include "cli/print/quote.h"

#define KEY_SHOWN 100

static const struct {
    enum load_loss loss;
    const char *text;
} warnings[] = {
    {LOSS_STRING, "dump prints this string as a number or boolean"},
    {LOSS_TYPE, "dump prints this number, boolean or date as a string"},
    {LOSS_NULL, "null is stored as an empty string"},
    {LOSS_EMPTY, "an empty mapping or list has no keys and is not stored"},
    {LOSS_GAP, "an empty item leaves a gap in its list, so dump prints a mapping, and "
               "templates may lose the order"},
    {LOSS_NUMBERED, "dump prints a mapping with the names 0, 1 and so on as a list"},
    {LOSS_NAME_TYPE, "dump prints a name that is a number, boolean or date as a string"},
    {LOSS_TOP_LIST, "dump prints the outermost list as a mapping"},
    {LOSS_FOLDER, "dump omits an empty value whose name ends with a slash"},
    {LOSS_HIDDEN_IN_NAME, "a name has an invisible character, such as a no-break space"},
    {LOSS_HIDDEN_IN_VALUE,
     "a value begins or ends with an invisible character, such as a no-break space"},
};

static void warn(struct load_pairs *pairs, const struct load_pair *first, size_t n,
                 const char *what)
{
    char *key = plain_text(first->key, KEY_SHOWN);
    char *text = n > 1 ? mem_printf("%s (%s and %zu more)", what, key, n - 1)
                       : mem_printf("%s (%s)", what, key);

    pairs->line = first->line;
    load_warn(pairs, text);
    free(text);
    free(key);
}

void losses_warn(struct load_pairs *pairs)
{
    pairs->warnings = 0; /* these few are never omitted */
    for (size_t i = 0; i < pairs->n; i++) {
        struct load_pair *pair = &pairs->items[i];

        pair->losses |= invisible_find(pair->key) != 0 ? LOSS_HIDDEN_IN_NAME : 0;
        pair->losses |= invisible_at_ends(pair->value) != 0 ? LOSS_HIDDEN_IN_VALUE : 0;
    }
    for (size_t kind = 0; kind < ARRAY_LEN(warnings); kind++) {
        const struct load_pair *first = NULL;
        size_t n = 0;

        for (size_t i = 0; i < pairs->n; i++) {
            if ((pairs->items[i].losses & warnings[kind].loss) != 0 && n++ == 0) {
                first = &pairs->items[i];
            }
        }
        if (first != NULL) {
            warn(pairs, first, n, warnings[kind].text);
        }
    }
}
