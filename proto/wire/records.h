/* The records between a relayed wire (relay.c) and its framer (framer.c). Both are in one
 * process, so the format is native and a malformed record is a bug. */
#ifndef KVD_WIRE_RECORDS_H
#define KVD_WIRE_RECORDS_H

#include <stdint.h>
#include <string.h>

#include "base/buf.h"
#include "base/check.h"

/* From the framer. id is the call's slot: a small number that the framer reuses after
 * RECORD_CLOSED, so that the wire finds the call in an array. */
enum record_event {
    RECORD_CALLED,      /* value: the stream ID; payload: request_pack */
    RECORD_ASKED,       /* value: the stream ID; payload: body length, head */
    RECORD_INPUT,       /* payload: DATA; value: the stream ends with this frame */
    RECORD_INPUT_ENDED, /* END_STREAM */
    RECORD_TAKEN,       /* value: bytes of output that have been framed */
    RECORD_CLOSED,      /* value: it was reset */
    RECORD_REFUSED,     /* payload: struct record_refusals */
    RECORD_FAILED,      /* payload: why the connection must end */
    RECORD_DONE,        /* as wire_done */
};

/* To the framer. id is the stream ID, which is never reused. */
enum record_command {
    RECORD_OUTPUT,  /* payload: bytes for DATA; value: they are secret */
    RECORD_FINISH,  /* value: the status; payload: the retry delay, then the text */
    RECORD_ANSWER,  /* payload: the head of a web response */
    RECORD_RESET,   /* value: the HTTP/2 error */
    RECORD_CONSUME, /* value: bytes to give back to the stream's window */
    RECORD_WINDOW,  /* value: the new size of the stream's window */
    RECORD_GO_AWAY,
    RECORD_GO_AWAY_NOW, /* id: the last call that the wire has seen */
};

/* Followed by len bytes of payload. */
struct record {
    uint32_t kind;
    int32_t id;
    uint32_t value;
    uint32_t len;
};

struct record_refusals {
    uint64_t large_headers;
    uint64_t many_streams;
};

/* Appends the record and returns the room for its payload. */
static inline uint8_t *record_add(struct buf *to, struct record record)
{
    uint8_t *room = buf_reserve(to, sizeof(record) + record.len);

    CHECK(room != NULL);
    buf_commit(to, sizeof(record) + record.len);
    return mempcpy(room, &record, sizeof(record));
}

/* Removes len bytes from the front and returns them. */
static inline struct slice record_cut(struct slice *from, size_t len)
{
    struct slice front = slice_of(from->ptr, len);

    CHECK(len <= from->len);
    *from = slice_of(from->ptr + len, from->len - len);
    return front;
}

/* Removes the next record, but not its payload. */
static inline struct record record_next(struct slice *from)
{
    struct record record;

    memcpy(&record, record_cut(from, sizeof(record)).ptr, sizeof(record));
    return record;
}

#endif
