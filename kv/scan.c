/* One more page of a long read, of whichever kind. */
#include "kv/scan.h"

#include "kv/kv_private.h"

int kv_scan_step(struct kv_scan *scan, enum api_status *status, ProtobufCMessage **out)
{
    return scan->step(scan, status, out);
}

bool kv_scan_awaits_disk(const struct kv_scan *scan)
{
    return !cold_is_finished(scan->kv, scan->awaits);
}

void kv_scan_close(struct kv_scan *scan)
{
    if (scan != NULL) {
        scan->close(scan);
    }
}

bool scan_reader_yield(struct scan_reader *reader)
{
    reader->abandoned |= reader->stack == NULL;
    if (!reader->abandoned) {
        coroutine_yield(reader->stack);
    }
    reader->page = SCAN_PAGE;
    return !reader->abandoned;
}
