#include "cli/lib/refusal.h"

#include <string.h>

#include "api/status.h"
#include "base/mem.h"

static const struct {
    enum api_status status;
    struct refusal refusal;
} rows[] = {
    {API_NO_LEADER, {true, "a majority of the members must be running and connected"}},
    {API_NOT_LEADER, {true, NULL}},
    {API_NOT_FOR_LEARNER, {true, NULL}},
    {API_NO_STATE, {true, NULL}},
    {API_DISK_FULL, {true, NULL}},
    {API_TOKEN_KEYS_UNAVAILABLE, {true, "see token-issuers-failed in the server log"}},
    {API_UNHEALTHY,
     {true, "nothing was changed: members must have been connected for 5 seconds"}},
    {API_USER_EMPTY,
     {false, "authentication is enabled; specify a user (kvctl: --user)"}},
    {API_NO_SPACE,
     {false, "free space with kvctl del and kvctl compaction, or raise "
             "--quota-backend-bytes on each member"}},
};

/* What wire says of a call that the server reset before it looked at it, or that came
 * after the last one that it announced to serve. */
static const char not_looked_at[] = "the stream was reset: REFUSED_STREAM";

struct refusal refusal_of(const char *text)
{
    if (strcmp(text, not_looked_at) == 0) {
        return (struct refusal){.not_taken = true};
    }
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (strcmp(text, api_status_text(rows[i].status)) == 0) {
            return rows[i].refusal;
        }
    }
    return (struct refusal){0};
}
