/* etcdctl's protobuf format: each reply in its wire encoding, without a delimiter. A
 * range is written in parts, because concatenated messages decode as one. */
#include <stdlib.h>

#include "base/mem.h"
#include "cli/print/print_ops.h"

static void write_message(struct printer *p, const ProtobufCMessage *message)
{
    uint8_t *bytes = mem_zero(protobuf_c_message_get_packed_size(message) + 1);

    fwrite(bytes, 1, protobuf_c_message_pack(message, bytes), p->out);
    free(bytes);
}

static void write_range_begin(struct printer *p,
                              const Etcdserverpb__ResponseHeader *header)
{
    Etcdserverpb__RangeResponse part = ETCDSERVERPB__RANGE_RESPONSE__INIT;

    part.header = (Etcdserverpb__ResponseHeader *)header;
    write_message(p, &part.base);
}

static void write_range_kvs(struct printer *p, Mvccpb__KeyValue *const *kvs, size_t n)
{
    Etcdserverpb__RangeResponse part = ETCDSERVERPB__RANGE_RESPONSE__INIT;

    part.kvs = (Mvccpb__KeyValue **)kvs;
    part.n_kvs = n;
    write_message(p, &part.base);
}

static void write_range_end(struct printer *p, bool more, int64_t count)
{
    Etcdserverpb__RangeResponse part = ETCDSERVERPB__RANGE_RESPONSE__INIT;

    part.more = more;
    part.count = count;
    write_message(p, &part.base);
}

static void write_put(struct printer *p, const Etcdserverpb__PutResponse *res)
{
    write_message(p, &res->base);
}

static void write_del(struct printer *p, const Etcdserverpb__DeleteRangeResponse *res)
{
    write_message(p, &res->base);
}

static void write_txn(struct printer *p, const Etcdserverpb__TxnResponse *res)
{
    write_message(p, &res->base);
}

static void write_members(struct printer *p, const Etcdserverpb__MemberListResponse *res)
{
    write_message(p, &res->base);
}

static void write_watch(struct printer *p, const Etcdserverpb__WatchResponse *res)
{
    write_message(p, &res->base);
}

const struct print_ops print_protobuf_ops = {
    .range_begin = write_range_begin,
    .range_kvs = write_range_kvs,
    .range_end = write_range_end,
    .put = write_put,
    .del = write_del,
    .txn = write_txn,
    .members = write_members,
    .watch = write_watch,
};
