package kvd

// clientv3 keeps the auth token, and logs in when a call is rejected and before each stream. This
// file sends those logins to the member in use, and finds out when a signed token expires.

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	loginShare = 250 * time.Millisecond
	maxLogin   = 10 * time.Second // also within a call without a timeout, because others wait for it
)

// logins lets concurrent calls to a member share one login, because each costs a password hash.
type logins struct {
	slot   chan struct{} // guards the other fields
	latest *clientv3.AuthenticateResponse
	user   string
	at     time.Time
}

func newLogins() *logins { return &logins{slot: make(chan struct{}, 1)} }

type issuedToken struct {
	user  string
	reply *clientv3.AuthenticateResponse
}

type lastTokenKey struct{}

// withLastToken lets a stream open without a login. If the member rejects that token, a unary call
// replaces it.
func withLastToken(ctx context.Context) context.Context {
	return context.WithValue(ctx, lastTokenKey{}, true)
}

type memberAuth struct {
	clientv3.Auth
	*logins
	client *Client
}

func (a *memberAuth) Authenticate(ctx context.Context, _, _ string) (*clientv3.AuthenticateResponse, error) {
	c := a.client
	if last := c.lastLogin.Load(); last != nil && ctx.Value(lastTokenKey{}) != nil {
		if user, _ := c.source.credentials(); user == last.user {
			return last.reply, nil
		}
	}
	select {
	case a.slot <- struct{}{}:
		defer func() { <-a.slot }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if user, password := c.source.credentials(); time.Since(a.at) > loginShare || user != a.user {
		ctx, cancel := context.WithTimeout(ctx, maxLogin)
		defer cancel()
		res, err := a.Auth.Authenticate(ctx, user, password)
		if err != nil {
			return nil, err
		}
		a.latest, a.user, a.at = res, user, time.Now()
		c.lastLogin.Store(&issuedToken{user, res})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.upkeep.loginDue = halfLife(a.latest.Token, a.at)
	return a.latest, nil
}

// halfLife returns when to replace a token. A simple token does not expire while it is in use.
func halfLife(token string, issued time.Time) time.Time {
	var claims struct{ Exp, Iat int64 }
	if parts := strings.Split(token, "."); len(parts) == 3 {
		if payload, err := base64.RawURLEncoding.DecodeString(parts[1]); err == nil {
			_ = json.Unmarshal(payload, &claims) // an unknown format has no expiry
		}
	}
	life := time.Unix(claims.Exp, 0).Sub(issued)
	if claims.Iat != 0 { // then the clocks need not agree
		life = time.Unix(claims.Exp, 0).Sub(time.Unix(claims.Iat, 0))
	}
	if life <= 0 {
		return issued.Add(anyPatience)
	}
	return issued.Add(life / 2)
}

// login opens a stream, which is the only way to make clientv3 replace a token that is still valid.
// The stream ends with the attempt.
func (a *attempt) login() error {
	_, err := pb.NewLeaseClient(a.link.conn).LeaseKeepAlive(a.ctx)
	return err
}
