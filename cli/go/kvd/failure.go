package kvd

// Classifies the error of an attempt. No other file looks at the text of an error.

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

type kind int

const (
	kindRejected    kind = iota // not applied, and any member would answer the same
	kindResult                  // a rejection that the cluster stores, so also that of earlier attempts
	kindFenced                  // a result: the lock is not held
	kindCredentials             // rejected, but possibly by another cluster
	kindKey                     // not applied; a new connection may present another client certificate
	kindLogin                   // not applied; clientv3 logs in again if it has a user
	kindAgain                   // not applied; the same member may serve it soon
	kindElsewhere               // not applied; another member may serve it
	kindOldCluster              // the same, or the cluster does not support request IDs
	kindIDExpired               // not applied, and the outcome of earlier attempts is unknown
	kindInterrupted             // possibly applied
	kindApplied                 // if it was a write, but the response is not available
	kindTooLarge                // the request for the server, or the response for the client
)

// kinds has the beginnings of the server's messages, which never change (proto/api/status.def).
var kinds = map[string]kind{
	"etcdserver: key not found":                                kindResult,
	"kvd: the lock is not held with this token":                kindFenced,
	"etcdserver: authentication failed":                        kindCredentials,
	"auth: authentication failed":                              kindCredentials,
	"kvd: the client certificate's key is revoked":             kindKey,
	"etcdserver: invalid auth token":                           kindLogin,
	"etcdserver: user name is empty":                           kindLogin,
	"kvd: the token has expired":                               kindLogin,
	"etcdserver: revision of auth store is old":                kindAgain,
	"etcdserver: too many requests":                            kindAgain,
	"etcdserver: no leader":                                    kindElsewhere,
	"etcdserver: not leader":                                   kindElsewhere,
	"etcdserver: rpc not supported for learner":                kindElsewhere,
	"etcdserver: corrupt cluster":                              kindElsewhere,
	"kvd: this member is fetching the state":                   kindElsewhere,
	"kvd: this member has stopped applying":                    kindElsewhere,
	"kvd: the disk is full":                                    kindElsewhere,
	"kvd: this member cannot load the keys":                    kindElsewhere,
	"kvd: this member does not have the cluster's keys":        kindElsewhere,
	"kvd: the token is signed with a key":                      kindElsewhere,
	"kvd: the token is not valid yet":                          kindElsewhere,
	"etcdserver: unhealthy cluster":                            kindElsewhere,
	"kvd: too many wrong passwords":                            kindElsewhere,
	"auth: token signing attempted":                            kindElsewhere,
	"kvd: this operation requires cluster version 6":           kindOldCluster,
	"kvd: the request ID has expired":                          kindIDExpired,
	"kvd: the write was applied":                               kindApplied,
	"kvd: an earlier attempt with this request ID was applied": kindApplied,
	"kvd: the reply is larger":                                 kindApplied, // from earlier kvd versions
}

// serverPrefixes tell a server's errors from gRPC's own, which can have the same codes.
var serverPrefixes = []string{"etcdserver:", "kvd:", "auth:", "grpc:", "election:", "mutex:", `"leader" field`}

const overLimit = "grpc: received message larger"

// failure is an error that the package detects itself.
type failure struct {
	kind    kind
	message string
}

func (f failure) Error() string { return f.message }

// errMoved ends a call without a timeout when the client leaves its member.
var errMoved = failure{kindElsewhere, "the member is not responding"}

func statusOf(err error) *status.Status {
	var etcdErr rpctypes.EtcdError
	if errors.As(err, &etcdErr) {
		return status.New(etcdErr.Code(), etcdErr.Error())
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return status.FromContextError(err)
	}
	return status.Convert(err)
}

func fromServer(err error) bool {
	message := statusOf(err).Message()
	return slices.ContainsFunc(serverPrefixes, func(prefix string) bool { return strings.HasPrefix(message, prefix) })
}

func classify(err error) kind {
	if own, ok := errors.AsType[failure](err); ok {
		return own.kind
	}
	s := statusOf(err)
	for beginning, k := range kinds {
		if strings.HasPrefix(s.Message(), beginning) {
			return k
		}
	}
	switch s.Code() {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled:
		return kindInterrupted
	case codes.Unknown, codes.Internal:
		if !fromServer(err) {
			return kindInterrupted
		}
	case codes.NotFound, codes.OutOfRange, codes.FailedPrecondition:
		return kindResult
	case codes.ResourceExhausted:
		if strings.HasPrefix(s.Message(), overLimit) {
			return kindTooLarge
		}
	}
	return kindRejected
}

// needsLogin reports whether a new auth token may overcome the error.
func needsLogin(err error) bool {
	return classify(err) == kindLogin || strings.HasPrefix(statusOf(err).Message(), "etcdserver: revision of auth store is old")
}

func isDeadlock(err error) bool {
	s := statusOf(err)
	return s.Code() == codes.FailedPrecondition && (strings.Contains(s.Message(), "would be a deadlock") ||
		strings.Contains(s.Message(), "would wait for itself"))
}

// isTooLarge reports whether the response to a read exceeded a limit.
func isTooLarge(err error) bool {
	return classify(err) == kindApplied || strings.HasPrefix(statusOf(err).Message(), "kvd: the response exceeds")
}

// isFull reports whether a quota has rejected a write.
func isFull(err error) bool {
	return slices.ContainsFunc([]string{"etcdserver: mvcc: database space exceeded", "kvd: prefix quota exceeded",
		"kvd: prefix is throttled"}, func(text string) bool { return strings.HasPrefix(statusOf(err).Message(), text) })
}

// wasInterrupted reports whether a write has an unknown outcome, and could succeed if it is repeated.
func wasInterrupted(err error) bool {
	return errors.Is(err, ErrUnknownOutcome) && !strings.Contains(err.Error(), overLimit)
}

func isReadOnly(err error) bool {
	return strings.HasPrefix(statusOf(err).Message(), "kvd: this cluster is read-only")
}

// ofCanceledWatch returns the error in the reason that a server gives for canceling a watch.
func ofCanceledWatch(reason string) error {
	name, message, found := strings.Cut(strings.TrimPrefix(reason, "rpc error: code = "), " desc = ")
	if !found {
		message = cmp.Or(reason, "the server canceled the watch")
	}
	for code := codes.Canceled; code <= codes.Unauthenticated; code++ {
		if code.String() == name {
			return status.Error(code, message)
		}
	}
	return status.Error(codes.Unknown, message)
}

// ofMember reports whether the client should leave the member.
func ofMember(err error) bool {
	k := classify(err)
	return k == kindElsewhere || k == kindOldCluster || k == kindInterrupted
}

// ofConnection reports whether the connection is broken or silent.
func ofConnection(err error) bool {
	_, own := errors.AsType[failure](err)
	return !own && ofMember(err) && !fromServer(err)
}

// unsupported reports whether the server, or a proxy before it, does not offer the method.
func unsupported(err error) bool {
	k, code := classify(err), statusOf(err).Code()
	return k == kindOldCluster || code == codes.Unimplemented || code == codes.PermissionDenied && k != kindKey
}
