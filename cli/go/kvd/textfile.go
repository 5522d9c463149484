package kvd

import (
	"bytes"
	"os"
)

// readTextFile drops the UTF-8 byte order mark that some editors add.
func readTextFile(path string) ([]byte, error) {
	text, err := os.ReadFile(path)
	return bytes.TrimPrefix(text, []byte("\uFEFF")), err
}
