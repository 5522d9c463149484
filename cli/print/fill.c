#include "cli/print/fill.h"

#include <string.h>

struct fill {
    FILE *out;
    size_t column; /* of the cursor */
    size_t indent; /* of continuation lines */
};

/* Precedes the word with a space or an indented line break, unless it begins a line. */
static void put_word(struct fill *fill, const char *word, size_t len)
{
    if (fill->column > fill->indent && fill->column + 1 + len > FILL_COLUMNS) {
        fprintf(fill->out, "\n%*s", (int)fill->indent, "");
        fill->column = fill->indent;
    } else if (fill->column > fill->indent) {
        fputc(' ', fill->out);
        fill->column++;
    }
    fwrite(word, 1, len, fill->out);
    fill->column += len;
}

static void put_words(struct fill *fill, const char *text, size_t len)
{
    for (size_t at = 0; at < len;) {
        size_t word = 0;

        at += strspn(text + at, " ");
        while (at + word < len && text[at + word] != ' ') {
            word++;
        }
        if (word > 0) {
            put_word(fill, text + at, word);
        }
        at += word;
    }
}

void fill_cell(FILE *out, size_t column, const char *text)
{
    struct fill fill = {.out = out, .column = column, .indent = column};

    put_words(&fill, text, strlen(text));
    fputc('\n', out);
}

void fill_text(FILE *out, const char *text)
{
    struct fill fill = {.out = out};

    while (*text != '\0') {
        size_t len = strcspn(text, "\n");
        const char *next = text + len + (text[len] != '\0');

        if (len == 0 || *text == ' ') {
            fwrite(text, 1, len, out);
            fputc('\n', out);
        } else {
            put_words(&fill, text, len);
            if (*next == '\0' || *next == '\n' || *next == ' ') {
                fputc('\n', out);
                fill.column = 0;
            }
        }
        text = next;
    }
}
