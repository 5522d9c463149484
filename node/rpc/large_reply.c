/* protobuf-c packs a message in a single call, so it runs in a coroutine that yields when
 * the output buffer is full. */
#include "node/rpc/large_reply.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/coroutine.h"
#include "base/mem.h"
#include "base/minmax.h"

#define LONG_VALUE (64 * KIB) /* a page, where they are largest */

struct large_reply {
    ProtobufCBuffer base;
    struct coroutine *packer;
    const ProtobufCMessage *reply;
    size_t left;
    uint8_t *to;
    size_t room;
};

static void append(ProtobufCBuffer *buffer, size_t len, const uint8_t *bytes)
{
    struct large_reply *large = (struct large_reply *)buffer;

    for (size_t done = 0; done < len;) {
        size_t part = u64_min(len - done, large->room);

        if (part == 0) {
            coroutine_stop(large->packer);
            continue;
        }
        memcpy(large->to, bytes + done, part);
        large->to += part;
        large->room -= part;
        done += part;
    }
    if (len >= LONG_VALUE) {
        mem_drop((uint8_t *)bytes, len);
    }
}

static void pack(void *owner)
{
    struct large_reply *large = owner;

    protobuf_c_message_pack_to_buffer(large->reply, &large->base);
}

struct large_reply *large_reply_open(const ProtobufCMessage *reply, size_t size)
{
    struct large_reply *large = mem_zero(sizeof(*large));

    *large = (struct large_reply){
        .base = {.append = append},
        .packer = coroutine_open(),
        .reply = reply,
        .left = size,
    };
    /* Up to its first byte: there is no room. */
    coroutine_run(large->packer, pack, large);
    return large;
}

void large_reply_close(struct large_reply *large)
{
    if (large != NULL) {
        coroutine_abandon(large->packer);
        free(large);
    }
}

size_t large_reply_left(const struct large_reply *large)
{
    return large->left;
}

void large_reply_pack(struct large_reply *large, uint8_t *room, size_t len)
{
    CHECK(len > 0 && len <= large->left);
    large->to = room;
    large->room = len;
    coroutine_resume(large->packer);
    CHECK(large->room == 0);
    large->left -= len;
}
