package kvd

import "fmt"

// lockKey is the key of an exclusive hold or a candidate. A negative lease keeps its sign.
func lockKey(name string, lease int64) string { return fmt.Sprintf("%s/%x", name, lease) }
