#include "api/encode.h"

#include <criterion/criterion.h>

#include "base/mem.h"
#include "rpc.pb-c.h"
#include "tests/unit/api/messages.h"

enum { ROOM = 1 << 20, ROUNDS = 5000 };

static const ProtobufCMessageDescriptor *const types[] = {
    &etcdserverpb__range_response__descriptor,
    &etcdserverpb__txn_request__descriptor,
    &etcdserverpb__txn_response__descriptor,
    &etcdserverpb__watch_response__descriptor,
    &etcdserverpb__member_list_response__descriptor,
    &etcdserverpb__status_response__descriptor,
};

Test(encode, output_matches_protobuf_c)
{
    static uint8_t want[ROOM];
    static uint8_t room[ROOM];
    struct arena arena = {.max = 64 << 20};
    struct maker maker = {.arena = &arena, .seed = 1};
    unsigned n_packed = 0;

    for (unsigned i = 0; i < ROUNDS; i++) {
        const ProtobufCMessage *message =
            make_message(&maker, types[i % ARRAY_LEN(types)]);
        size_t len = protobuf_c_message_get_packed_size(message);
        struct slice packed;

        if (len <= ROOM && api_encode(message, room, ROOM, &packed)) {
            n_packed++;
            protobuf_c_message_pack(message, want);
            cr_assert(slice_eq(packed, slice_of(want, len)), "%s, message %u",
                      message->descriptor->name, i);
            cr_assert(api_encode(message, room, len, &packed));
            cr_assert(len == 0 || !api_encode(message, room, len - 1, &packed));
        }
        arena_reset(&arena);
    }
    cr_assert_gt(n_packed, ROUNDS * 9 / 10, "%u", n_packed);
    arena_close(&arena);
}

Test(encode, unsupported_messages_are_left_to_protobuf_c)
{
    Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;
    ProtobufCMessageUnknownField unknown = {.tag = 99};
    uint8_t room[64];
    struct slice packed;

    cr_assert(api_encode(&header.base, room, sizeof(room), &packed));
    cr_assert_eq(packed.len, 0);
    header.base.n_unknown_fields = 1;
    header.base.unknown_fields = &unknown;
    cr_assert(!api_encode(&header.base, room, sizeof(room), &packed));
}
