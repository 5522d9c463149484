package kvd

// Password logins for the connections of Connect, at the moments at which clientv3 performs them:
// before the first call, after a rejected token, and before each stream.

import (
	"context"
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// authToken has no text while authentication is disabled.
type authToken struct{ user, text string }

func (t *authToken) textOrEmpty() string {
	if t == nil {
		return ""
	}
	return t.text
}

type tokenLogin struct {
	source *contextSource
	auth   *memberAuth
}

// current returns false if a login is due, and a nil token if the context has no user.
func (l tokenLogin) current() (*authToken, bool) {
	user, token := l.source.current.Load().User, l.source.token.Load()
	if user == "" {
		return nil, true
	}
	return token, token != nil && token.user == user
}

// note discards a token that the member has rejected, so that the next attempt logs in.
func (l tokenLogin) note(token *authToken, err error) {
	if err != nil && token != nil && needsLogin(err) {
		l.source.token.CompareAndSwap(token, nil)
	}
}

// authorize returns a nil token if the context has no user.
func (l tokenLogin) authorize(ctx context.Context, again bool) (context.Context, *authToken, error) {
	token, ok := l.current()
	if ok && token == nil {
		return ctx, nil, nil
	}
	if again || !ok {
		token = &authToken{user: l.source.current.Load().User}
		if res, err := l.auth.Authenticate(ctx, "", ""); err == nil {
			token.text = res.Token
		} else if !errors.Is(err, rpctypes.ErrAuthNotEnabled) {
			return nil, nil, err
		}
		l.source.token.Store(token)
	}
	if token.text != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, token.text)
	}
	return ctx, token, nil
}

func (l tokenLogin) unary(ctx context.Context, method string, req, res any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) (err error) {
	var token *authToken
	if method != "/etcdserverpb.Auth/Authenticate" {
		if ctx, token, err = l.authorize(ctx, false); err != nil {
			return err
		}
	}
	err = invoke(ctx, method, req, res, conn, opts...)
	l.note(token, err)
	return err
}

func (l tokenLogin) stream(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	if method == pipelineMethod { // its items have the tokens
		return open(ctx, desc, conn, method, opts...)
	}
	ctx, _, err := l.authorize(ctx, true)
	if err != nil {
		return nil, err
	}
	return open(ctx, desc, conn, method, opts...)
}
