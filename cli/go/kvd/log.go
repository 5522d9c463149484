package kvd

import (
	"context"
	"log/slog"
)

// pendingLogs bounds the records that wait for a slow handler. Further ones are dropped.
var pendingLogs = make(chan struct{}, 256)

// logLater does not wait for the application's handler, which must not delay a renewal or a loss.
func logLater(level slog.Level, message string, args ...any) {
	select {
	case pendingLogs <- struct{}{}:
		go func() {
			defer func() { <-pendingLogs }()
			slog.Log(context.Background(), level, message, args...)
		}()
	default:
	}
}
