#include "node/tls/tls_managed.h"

#include "node/tls/tls_stream.h"

const struct tls_context *tls_managed_current(const struct tls *tls,
                                              enum net_security side)
{
    return tls->sides.items[side == NET_TLS_PEER].used ? tls_reload_get(&tls->sides, side)
                                                       : NULL;
}

void tls_managed_install(struct tls *tls, struct tls_context *clients,
                         struct tls_context *peers)
{
    tls_reload_install(&tls->sides, NET_TLS_CLIENT, clients);
    tls_reload_install(&tls->sides, NET_TLS_PEER, peers);
}

void tls_managed_report(struct tls *tls, const struct err *err)
{
    tls_reload_report_renewal(&tls->sides, err);
}
