/* Keeps a lease with a margin of 36% of its TTL, until well after that TTL. */
#include <unistd.h>

#include "expect.h"

#define TTL_S 18

int main(int argc, char **argv)
{
    struct kvd_lease_options options = {.ttl_s = TTL_S, .margin_ms = TTL_S * 360};
    struct kvd_lease *lease;

    open_client(argc, argv);
    EXPECT(kvd_lease_open(client, &options, &lease, &err) == 0);
    sleep(TTL_S * 4 / 3);
    EXPECT(kvd_lease_left_ms(lease) > 0);
    kvd_lease_leave(lease);
    kvd_close(client);
    return 0;
}
