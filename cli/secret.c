#include "cli/secret.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

#include "base/invisible.h"

#define SECRET_MAX 1024
#define CTRL_C     3
#define CTRL_D     4
#define BACKSPACE  8
#define DELETE     127

/* Takes a line as it is typed: signals would leave the terminal without echo, so they are
 * characters meanwhile. False: given up. */
static bool type_line(int tty, char line[SECRET_MAX])
{
    size_t len = 0;
    char c;

    while (read(tty, &c, 1) == 1 && c != CTRL_C && c != CTRL_D) {
        if (c == '\n' || c == '\r') {
            line[len] = '\0';
            return true;
        }
        if (c == BACKSPACE || c == DELETE) {
            len -= len > 0;
        } else if (len + 1 < SECRET_MAX) {
            line[len++] = c;
        }
    }
    return false;
}

static const char *keep(struct arena *arena, char line[SECRET_MAX])
{
    const char *kept = arena_text(arena, line);

    explicit_bzero(line, SECRET_MAX);
    return kept;
}

static bool has_terminal(void)
{
    int tty = open("/dev/tty", O_RDWR | O_CLOEXEC);

    if (tty >= 0) {
        close(tty);
    }
    return tty >= 0;
}

int secret_ask(const char *prompt, struct arena *arena, const char **out, struct err *err)
{
    int tty = open("/dev/tty", O_RDWR | O_CLOEXEC);
    struct termios before;
    struct termios silent;
    char line[SECRET_MAX];
    bool answered;

    if (tty < 0 || tcgetattr(tty, &before) != 0) {
        if (tty >= 0) {
            close(tty);
        }
        return err_set(err, ERR_INVALID,
                       "cannot prompt for the password: no terminal is available");
    }
    silent = before;
    silent.c_lflag &= ~(tcflag_t)(ECHO | ICANON | ISIG);
    silent.c_cc[VMIN] = 1;
    silent.c_cc[VTIME] = 0;
    tcsetattr(tty, TCSAFLUSH, &silent);
    dprintf(tty, "%s", prompt);
    answered = type_line(tty, line);
    dprintf(tty, "\n");
    tcsetattr(tty, TCSAFLUSH, &before);
    close(tty);
    if (!answered) {
        return err_set(err, ERR_INVALID, "no password was given");
    }
    *out = keep(arena, line);
    return 0;
}

int secret_ask_new(const char *name, struct arena *arena, const char **out,
                   struct err *err)
{
    const char *first;
    const char *again;
    char prompt[128];
    int rc;

    if (!has_terminal()) {
        return secret_read(arena, out, err);
    }
    snprintf(prompt, sizeof(prompt), "Password of %.64s: ", name);
    rc = secret_ask(prompt, arena, &first, err);
    if (rc == 0) {
        snprintf(prompt, sizeof(prompt),
                 "Type password of %.64s again for confirmation: ", name);
        rc = secret_ask(prompt, arena, &again, err);
    }
    if (rc != 0) {
        return rc;
    }
    if (strcmp(first, again) != 0) {
        return err_set(err, ERR_INVALID, "the passwords do not match");
    }
    *out = first;
    return 0;
}

int secret_read(struct arena *arena, const char **out, struct err *err)
{
    char line[SECRET_MAX];
    size_t len;

    if (fgets(line, sizeof(line), stdin) == NULL) {
        return err_set(err, ERR_INVALID, "stdin: no password was given");
    }
    len = strcspn(line, "\n");
    if (line[len] == '\0' && !feof(stdin)) {
        return err_set(err, ERR_INVALID, "stdin: the password is too long");
    }
    line[len] = '\0';
    if ((len > 0 && line[len - 1] == '\r') ||
        invisible_at_ends(slice_of(line, len)) != 0) {
        fputs("warning: the password from stdin includes a carriage return or another "
              "invisible character, so --password-file may not log in with the same "
              "file; remove the character, and set the password with kvctl user passwd\n",
              stderr);
    }
    *out = keep(arena, line);
    return 0;
}

void secret_split(const char *text, struct arena *arena, const char **name,
                  const char **password)
{
    const char *colon = strchr(text, ':');
    char *copy;

    if (colon == NULL) {
        *name = text;
        *password = NULL;
        return;
    }
    copy = arena_text(arena, text);
    copy[colon - text] = '\0';
    *name = copy;
    *password = copy + (colon - text) + 1;
}

/* It is a whole word, or the end of --password=TEXT or NAME:TEXT. */
void secret_hide(const char *password, const char **words, size_t n)
{
    size_t len = password != NULL ? strlen(password) : 0;

    for (size_t i = 0; len > 0 && i < n; i++) {
        size_t before = strlen(words[i]) - len;

        if (strlen(words[i]) >= len && strcmp(words[i] + before, password) == 0 &&
            (before == 0 || strchr(":=", words[i][before - 1]) != NULL)) {
            explicit_bzero((char *)words[i] + before, len);
        }
    }
}

void secret_redact(char *text)
{
    static const char alphabet[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_";
    static const size_t shortest = 32; /* a key may have a similar name */

    while ((text = strstr(text, SECRET_TOKEN_STEM)) != NULL) {
        size_t len;

        text += strlen(SECRET_TOKEN_STEM);
        len = strspn(text, alphabet);
        if (len >= shortest && text[0] >= '0' && text[0] <= '9' && text[1] == '_') {
            memset(text + 2, '.', 3);
            memmove(text + 5, text + len, strlen(text + len) + 1);
        }
    }
}
