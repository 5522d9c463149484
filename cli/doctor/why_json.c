/* JSON output of kvctl why. */
#include "base/mem.h"
#include "cli/doctor/why.h"

static const char *cause_word(const Kvd__V1__Note *note)
{
    static const char *const words[] = {
        [KVD__V1__NOTE_CAUSE__CAUSE_CLIENT] = "deleted",
        [KVD__V1__NOTE_CAUSE__CAUSE_EXPIRED] = "expired",
        [KVD__V1__NOTE_CAUSE__CAUSE_REVOKED] = "revoked",
        [KVD__V1__NOTE_CAUSE__CAUSE_FORCED] = "forced",
    };

    return (size_t)note->cause < ARRAY_LEN(words) ? words[note->cause] : "unknown";
}

static void json_line(void *owner, int64_t at_ms, uint64_t member, const char *text)
{
    struct why_around *around = owner;
    struct json *j = &around->why->session->printer.json;

    json_open_object(j);
    json_name(j, "at_ms");
    json_int(j, at_ms);
    json_name(j, "member");
    json_text(j, slice_str(sources_name(&around->why->sources, member, around->id[0])));
    json_name(j, "text");
    json_text(j, slice_str(text));
    json_close_object(j);
}

static void json_client(struct json *j, const char *name,
                        const Kvd__V1__NoteClient *client)
{
    if (client != NULL) {
        json_name(j, name);
        json_open_object(j);
        json_name(j, "user");
        json_text(j, slice_str(client->user));
        json_name(j, "address");
        json_text(j, slice_str(client->address));
        json_close_object(j);
    }
}

static void json_owner(struct json *j, const Kvd__V1__LockOwner *owner)
{
    if (owner != NULL) {
        json_name(j, "owner");
        json_text(j, slice_str(owner->owner));
        json_name(j, "host");
        json_text(j, slice_str(owner->host));
        json_name(j, "pid");
        json_int(j, owner->pid);
    }
}

static void json_loss(const struct why *why)
{
    const struct history_event *loss = why->loss;
    struct json *j = &why->session->printer.json;
    const Kvd__V1__Note *note = loss->note;
    struct why_around around = {.why = why};

    json_name(j, "lost");
    json_open_object(j);
    json_name(j, "at_ms");
    json_int(j, loss->at_ms);
    json_name(j, "cause");
    json_text(j, slice_str(cause_word(note)));
    json_name(j, "token");
    json_int(j, note->token);
    json_name(j, "idle_ms");
    json_int(j, note->idle_ms);
    json_name(j, "ttl_s");
    json_int(j, note->ttl_s);
    json_owner(j, note->owner);
    json_client(j, "holder", note->holder);
    json_client(j, "by", note->by);
    if (note->text[0] != '\0') {
        json_name(j, "reason");
        json_text(j, slice_str(note->text));
    }
    json_name(j, "meanwhile");
    json_open_array(j);
    why_report_around(&around, json_line);
    json_close_array(j);
    json_close_object(j);
}

void why_print_json(const struct why *why)
{
    struct printer *p = &why->session->printer;
    struct json *j = &p->json;

    json_name(j, "name");
    json_text(j, slice_str(why->name));
    if (why->loss != NULL) {
        json_loss(why);
    }
    if (why->hold != NULL) {
        json_name(j, "held");
        json_open_object(j);
        json_name(j, "since_ms");
        json_int(j, why_held_since(why));
        json_name(j, "token");
        json_int(j, why->hold->token);
        json_owner(j, why->hold->owner);
        json_close_object(j);
    }
    json_name(j, "exists");
    json_bool(j, why->hold != NULL || why->key != NULL);
    json_name(j, "notes_since_ms");
    json_int(j, why->reach_ms);
    json_name(j, "silent");
    json_open_array(j);
    for (size_t i = 0; i < why->sources.n; i++) {
        if (why->sources.items[i].answer == NULL) {
            json_text(j, slice_str(why->sources.items[i].name));
        }
    }
    json_close_array(j);
}
