/* Decides which browser requests the JSON gateway accepts: only read-only requests from
 * the web console.
 *
 * Any web page can make a browser send requests with its user's credentials and network
 * access, so cross-origin requests are rejected. Requests for a host name that is not
 * known to belong to this member are rejected too: with DNS rebinding, an attacker points
 * a domain at the member and becomes same-origin. The name check is unnecessary for
 * https, where the certificate prevents rebinding, and for IP addresses. */
#ifndef KVD_NODE_PAGES_WEB_CALLS_H
#define KVD_NODE_PAGES_WEB_CALLS_H

#include "node/config/config.h"
#include "node/http/http1.h"

bool web_calls_allow(const struct config *config, const struct web_call *call);

#endif
