package kvd

// Settings follow the key's events instead of a view, which skips to the newest value. A valid document
// therefore reaches every connected process even if an invalid one replaces it immediately.

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

const (
	settingsPause = time.Second // before a failed read of the key or write of the cache is repeated
	byteOrderMark = "\uFEFF"
)

// cachePatience is the time after which the cache is used. Only tests change it.
var cachePatience = 3 * time.Second

// ErrInvalidSettings means that the settings key is missing or empty, or that the parser has rejected
// its value. The error also wraps the parser's.
var ErrInvalidSettings = errors.New("kvd: invalid settings")

var errSilent = errors.New("kvd: the cluster is not responding")

// Settings holds the last document in a key that the parser has accepted. It is safe for concurrent use.
type Settings[T any] struct {
	client   *Client
	key      string
	parser   func([]byte) (T, error)
	cache    *settingsCache // may be nil
	document []byte         // of current; nil: there is none yet
	source   *cacheSource   // of a cached document, until it has been checked
	open     context.Context
	cancel   context.CancelFunc
	changed  signal

	mu      sync.RWMutex // the only writer reads without it
	current T
	invalid error // about the key's latest value
	failure error // why the key is not being watched
	heard   time.Time
}

// NewSettings follows the document in one key until Close. parse must return a new value each time, or
// an error to reject the document. ctx limits this call, but not the life of the settings.
//
// cache is the path of a file for the last valid document, or empty. With such a document, the call also
// succeeds if the key is invalid or the cluster is silent for 3 seconds, but not if access is denied.
// The cache of another cluster is ignored.
func NewSettings[T any](ctx context.Context, c *Client, key string, parse func([]byte) (T, error), cache string) (*Settings[T], error) {
	s := &Settings[T]{client: c, key: key, parser: parse}
	if cache != "" {
		path, err := filepath.Abs(cache)
		if err != nil {
			return nil, fmt.Errorf("kvd: cache %s: %w", cache, err)
		}
		s.cache = &settingsCache{path: path, key: key}
		s.readCache()
	}
	cu, err := s.loadFirst(ctx)
	switch {
	case s.document == nil:
		return nil, cmp.Or(err, s.invalid)
	case errors.Is(err, context.DeadlineExceeded):
		s.noteFailure(err)
	case err != nil:
		return nil, err
	}
	s.open, s.cancel = context.WithCancel(c.open)
	go s.follow(cu)
	if s.cache != nil {
		go s.cache.keepWriting(s.open)
	}
	return s, nil
}

// Current returns the parsed document, which must not be modified. Call it once per request, so that
// all values belong together.
func (s *Settings[T]) Current() T {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.current
}

// Changed returns a channel that the next valid change closes; Close does not. To miss no change, call
// it before Current.
func (s *Settings[T]) Changed() <-chan struct{} { return s.changed.next() }

// Err returns why Current may differ from the key, or nil.
func (s *Settings[T]) Err() error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	switch {
	case s.open.Err() != nil:
		return ErrClosed
	case s.failure != nil:
		return s.failure
	case time.Since(s.heard) >= maxSilence:
		return errSilent
	}
	return s.invalid
}

// Close stops the updates, as closing the client does. Current keeps its value.
func (s *Settings[T]) Close() error {
	s.cancel()
	return nil
}

func (s *Settings[T]) readCache() {
	document, err := s.cache.read()
	if errors.Is(err, os.ErrNotExist) {
		return
	}
	if err == nil {
		s.current, err = s.parse(document)
	}
	if err != nil {
		logLater(slog.LevelWarn, "kvd: ignoring the cache", "file", s.cache.path, "reason", err.Error())
		return
	}
	s.document, s.source = document, s.cache.readSource(document)
}

// checkCache drops the cached document if it is from another cluster. It runs after the first read,
// which may have identified the cluster.
func (s *Settings[T]) checkCache() {
	if s.source != nil && !s.source.suits(s.client) {
		logLater(slog.LevelWarn, "kvd: ignoring the cache", "file", s.cache.path, "reason", "it was written for another cluster")
		s.document = nil
	}
	s.source = nil
}

// loadFirst waits only briefly if the cache can be used instead.
func (s *Settings[T]) loadFirst(ctx context.Context) (*cursor, error) {
	if s.document != nil {
		brief, cancel := context.WithTimeout(ctx, cachePatience)
		defer cancel()
		if cu, err := s.load(brief); s.document != nil || !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return cu, err
		}
	}
	return s.load(ctx)
}

func (s *Settings[T]) load(ctx context.Context) (*cursor, error) {
	values, header, err := s.client.readPages(ctx, []byte(s.key), nil)
	s.checkCache()
	if err != nil {
		return nil, err
	}
	s.apply([]*mvccpb.Event{{Kv: &mvccpb.KeyValue{Value: values[s.key]}}})
	return s.client.newCursor(&pb.WatchCreateRequest{Key: []byte(s.key)}, header), nil
}

func (s *Settings[T]) follow(cu *cursor) {
	for ; s.open.Err() == nil; cu = nil {
		var err error
		if cu == nil {
			cu, err = s.load(s.open)
		}
		if err == nil {
			err = cu.follow(s.open, func(events []*mvccpb.Event) bool {
				s.apply(events)
				return true
			})
		}
		if s.open.Err() == nil {
			s.noteFailure(err)
			sleep(s.open, settingsPause)
		}
	}
}

func (s *Settings[T]) noteFailure(err error) {
	if fmt.Sprint(err) != fmt.Sprint(s.failure) && !errors.Is(err, ErrCompacted) {
		logLater(slog.LevelWarn, "kvd: settings may be out of date; retrying", "key", s.key, "reason", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failure = err
}

// apply uses the newest valid value in the events. It writes the cache first, so that a restart does
// not return to older settings.
func (s *Settings[T]) apply(events []*mvccpb.Event) {
	current, invalid, changed := s.current, s.invalid, false
	for i, event := range slices.Backward(events) {
		value, err := s.parse(event.Kv.Value)
		if i == len(events)-1 {
			invalid = err
		}
		if err == nil {
			changed = !bytes.Equal(event.Kv.Value, s.document)
			current, s.document = value, event.Kv.Value
			if s.cache != nil {
				s.cache.write(s.document, s.client.cacheSource())
			}
			break
		}
	}
	if invalid != nil && s.document != nil && invalid.Error() != fmt.Sprint(s.invalid) {
		logLater(slog.LevelWarn, "kvd: keeping the last valid settings", "reason", invalid.Error())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current, s.invalid, s.failure, s.heard = current, invalid, nil, time.Now()
	if changed {
		s.changed.broadcast()
	}
}

// parse tries the unchanged bytes first, because a parser may rely on the byte order mark.
func (s *Settings[T]) parse(document []byte) (value T, err error) {
	unmarked, marked := bytes.CutPrefix(document, []byte(byteOrderMark))
	switch {
	case len(unmarked) == 0: // or else a deletion could apply all defaults
		err = errors.New("the key is missing or empty; write it with kvctl put, or use kvctl reload for the files of a release")
	case bytes.Equal(document, s.document):
		return s.current, nil
	default:
		if value, err = s.callParser(document); err != nil && marked {
			value, err = s.callParser(unmarked)
		}
	}
	if err != nil {
		err = fmt.Errorf("%w: %s: %w", ErrInvalidSettings, s.key, err)
	}
	return value, err
}

func (s *Settings[T]) callParser(document []byte) (value T, err error) {
	defer func() {
		if cause := recover(); cause != nil { // or else one bad value would crash every instance
			err = fmt.Errorf("the parser panicked: %v", cause)
		}
	}()
	return s.parser(bytes.Clone(document))
}
