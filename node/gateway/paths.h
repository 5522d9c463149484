/* Maps JSON gateway paths to gRPC methods (paths.def). */
#ifndef KVD_NODE_GATEWAY_PATHS_H
#define KVD_NODE_GATEWAY_PATHS_H

#include <protobuf-c/protobuf-c.h>

#include "base/slice.h"

enum gateway_kind { GATEWAY_UNARY, GATEWAY_SERVER_STREAM, GATEWAY_BIDI };

struct gateway_path {
    const char *path; /* after the prefix */
    const ProtobufCServiceDescriptor *service;
    const char *method;
    enum gateway_kind kind;
};

/* Looks up a request target and ignores its query. Returns NULL for an unknown path. */
const struct gateway_path *gateway_find(struct slice target);

/* The method descriptor, with the request and response types. */
const ProtobufCMethodDescriptor *gateway_method(const struct gateway_path *path);

/* Returns the path at index i, or NULL past the end. */
const struct gateway_path *gateway_path_at(size_t i);

#endif
