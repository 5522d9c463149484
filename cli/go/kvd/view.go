package kvd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	maxSilence     = 5 * time.Second // after which a view is not connected
	maxReloadPause = 4 * time.Second
	firstPage      = 128 // keys
	maxPage        = 10_000
	pageBytes      = 4 << 20
	keyOverhead    = 32 // bytes for the revisions and the lease
)

// View is a copy of a prefix in memory, always as it was at one revision. It reloads after a
// compaction or restore, and keeps trying if the cluster rejects it. It is safe for concurrent use.
// The values that it returns must not be modified.
type View struct {
	client *Client
	prefix string
	open   context.Context
	cancel context.CancelFunc
	hurry  chan struct{} // of its cursors

	mu       sync.RWMutex
	values   map[string][]byte
	revision int64
	changed  signal    // values has
	updated  signal    // also without a change
	heard    time.Time // zero while it needs a reload
}

// View loads the keys with a prefix, and keeps them current until Close. ctx limits this call, but not
// the life of the view.
func (c *Client) View(ctx context.Context, prefix string) (*View, error) {
	v := &View{client: c, prefix: prefix, hurry: make(chan struct{}, 1)}
	cu, err := v.load(ctx)
	if err != nil {
		return nil, err
	}
	v.open, v.cancel = context.WithCancel(c.open)
	go v.follow(cu)
	return v, nil
}

// Get looks up a whole key, including the prefix, without a call to the cluster.
func (v *View) Get(key string) (value []byte, ok bool) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	value, ok = v.values[key]
	return value, ok
}

// Snapshot returns all keys and their values in a new map.
func (v *View) Snapshot() map[string][]byte {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return maps.Clone(v.values)
}

// Changes yields a snapshot at once and after each change. A slow reader skips to the newest. It ends
// without an error when the view is closed, and otherwise with ErrClosed or the error of ctx.
func (v *View) Changes(ctx context.Context) iter.Seq2[map[string][]byte, error] {
	return func(yield func(map[string][]byte, error) bool) {
		for ctx.Err() == nil && v.open.Err() == nil {
			v.mu.RLock()
			snapshot, changed := maps.Clone(v.values), v.changed.next()
			v.mu.RUnlock()
			if !yield(snapshot, nil) {
				return
			}
			select {
			case <-changed:
			case <-ctx.Done():
			case <-v.open.Done():
			}
		}
		if ctx.Err() != nil {
			yield(nil, fmt.Errorf("kvd: %w", ctx.Err()))
		} else if v.client.open.Err() != nil {
			yield(nil, ErrClosed)
		}
	}
}

// Revision returns the revision up to which the view has all changes. A restore can lower it.
func (v *View) Revision() int64 {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.revision
}

// Wait returns nil when the view has reached a revision, such as the Header.Revision of any write,
// even one outside the prefix. It returns ErrClosed if the view is closed first.
func (v *View) Wait(ctx context.Context, revision int64) error {
	for pause := firstPause; ; {
		v.mu.RLock()
		at, loaded, updated := v.revision, !v.heard.IsZero(), v.updated.next()
		v.mu.RUnlock()
		if loaded && at >= revision {
			return nil
		}
		select {
		case <-updated:
		case <-time.After(pause): // no event has come, so only a progress report can tell
			notify(v.hurry)
			pause = min(2*pause, maxPause)
		case <-v.open.Done():
			return ErrClosed
		case <-ctx.Done():
			return fmt.Errorf("kvd: %w; the view is at revision %d, and waits for %d", ctx.Err(), at, revision)
		}
	}
}

// Connected is false if the view is closed, needs a reload, or has not heard from a member for 5
// seconds. It then keeps its last state.
func (v *View) Connected() bool {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.open.Err() == nil && time.Since(v.heard) < maxSilence
}

// Close stops the updates.
func (v *View) Close() error {
	v.cancel()
	return nil
}

func (v *View) follow(cu *cursor) {
	for pause := watchPause; ; pause = min(2*pause, maxReloadPause) {
		var err error
		if cu == nil {
			cu, err = v.load(v.open)
		}
		if err == nil {
			err = cu.follow(v.open, func(events []*mvccpb.Event) bool {
				pause = watchPause
				v.apply(events, cu.request.StartRevision-1)
				return true
			})
		}
		v.mu.Lock()
		cu, v.heard = nil, time.Time{}
		v.mu.Unlock()
		if errors.Is(err, ErrCompacted) {
			pause = watchPause / 2
		} else if pause == watchPause && v.open.Err() == nil {
			logLater(slog.LevelWarn, "kvd: view rejected; retrying", "prefix", v.prefix, "reason", err.Error())
		}
		if !sleep(v.open, pause) {
			return
		}
	}
}

func (v *View) apply(events []*mvccpb.Event, revision int64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, event := range events {
		if event.Type == mvccpb.DELETE {
			delete(v.values, string(event.Kv.Key))
		} else {
			v.values[string(event.Kv.Key)] = event.Kv.Value
		}
	}
	v.update(revision, len(events) > 0)
}

// update requires v.mu.
func (v *View) update(revision int64, changed bool) {
	if v.revision, v.heard = revision, time.Now(); changed {
		v.changed.broadcast()
	}
	v.updated.broadcast()
}

// load starts again if a compaction or a restore overtakes it.
func (v *View) load(ctx context.Context) (*cursor, error) {
	op := clientv3.OpGet(v.prefix, clientv3.WithPrefix())
	for {
		values, header, err := v.client.readPages(ctx, op.KeyBytes(), op.RangeBytes())
		if errors.Is(err, rpctypes.ErrCompacted) || errors.Is(err, rpctypes.ErrFutureRev) || errors.Is(err, ErrRestored) {
			continue
		}
		if err != nil {
			return nil, err
		}
		v.mu.Lock()
		v.update(header.GetRevision(), !maps.EqualFunc(v.values, values, bytes.Equal))
		v.values = values
		v.mu.Unlock()
		cu := v.client.newCursor(&pb.WatchCreateRequest{Key: op.KeyBytes(), RangeEnd: op.RangeBytes()}, header)
		cu.hurry = v.hurry
		return cu, nil
	}
}

// readPages reads a range at the revision of its first page, whose header it returns.
func (c *Client) readPages(ctx context.Context, key, end []byte) (map[string][]byte, *pb.ResponseHeader, error) {
	values, req := map[string][]byte{}, pb.RangeRequest{Key: key, RangeEnd: end, Limit: firstPage}
	var first *pb.ResponseHeader
	for {
		var page pb.RangeResponse
		err := c.read(ctx, &req, &page)
		if err != nil && req.Limit > 1 && isTooLarge(err) {
			req.Limit = max(req.Limit/8, 1)
			continue
		}
		if err != nil {
			return nil, nil, rpctypes.Error(err)
		}
		if first == nil {
			first, req.Revision = page.Header, page.Header.GetRevision()
		} else if clusterOf(&page) != first.ClusterId {
			return nil, nil, ErrRestored
		}
		size := 0
		for _, kv := range page.Kvs {
			values[string(kv.Key)] = kv.Value
			size += len(kv.Key) + len(kv.Value) + keyOverhead
		}
		if !page.More || len(page.Kvs) == 0 {
			return values, first, nil
		}
		req.Key = append(page.Kvs[len(page.Kvs)-1].Key, 0)
		req.Limit = min(max(int64(len(page.Kvs))*pageBytes/int64(size), 1), maxPage)
	}
}
