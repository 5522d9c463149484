package kvd

// The cache of settings, which the Python and Java libraries share. The first file has a line that
// names the key, and then the document. kvd 0.9.0 uses only that file, so the second one, which names
// the cluster, counts only if it has the hash of that document.

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
)

const (
	cacheMagic   = "kvd settings "
	sourceSuffix = ".cluster"
	sourceMagic  = cacheMagic + "cluster="
	sourceFormat = sourceMagic + "%016x origin=%016x rank=%d login=%s document=%s\n"
)

type cacheFile struct {
	path    string
	magic   string // a file that begins otherwise is not replaced
	content []byte
}

type settingsCache struct {
	path, key string

	mu        sync.Mutex
	unwritten []cacheFile
}

func hashText(content []byte) string { return fmt.Sprintf("%x", sha256.Sum256(content)) }

// readRegular rejects a pipe, which would block, and a device, which must not be replaced.
func readRegular(path string) ([]byte, error) {
	if file, err := os.Stat(path); err == nil && !file.Mode().IsRegular() {
		return nil, errors.New("it is not a regular file")
	}
	return os.ReadFile(path)
}

// replace is atomic, so processes can share the file. Its mode is 0600.
func (f cacheFile) replace() error {
	old, err := readRegular(f.path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if magic := []byte(f.magic); !bytes.HasPrefix(old, magic) && !bytes.HasPrefix(magic, old) {
		return errors.New("it has other content; delete it, or choose another file")
	}
	part, err := os.CreateTemp(filepath.Dir(f.path), ".kvd-")
	if err != nil {
		return err
	}
	defer os.Remove(part.Name())
	_, err = part.Write(f.content)
	if err = errors.Join(err, part.Sync(), part.Close()); err != nil {
		return err
	}
	return os.Rename(part.Name(), f.path)
}

func (c *settingsCache) header() []byte { return fmt.Appendf(nil, "%s%x\n", cacheMagic, c.key) }

func (c *settingsCache) read() ([]byte, error) {
	content, err := readRegular(c.path)
	if err != nil {
		return nil, err
	}
	document, ok := bytes.CutPrefix(content, c.header())
	if !ok {
		return nil, errors.New("it was not written for this key; give each key its own file")
	}
	return document, nil
}

func (s cacheSource) line(document []byte) []byte {
	return fmt.Appendf(nil, sourceFormat, s.cluster, s.origin, s.rank, s.login, hashText(document))
}

// readSource returns nil if the second file is missing, damaged or about another document.
func (c *settingsCache) readSource(document []byte) *cacheSource {
	var s cacheSource
	line, err := readRegular(c.path + sourceSuffix)
	if err == nil {
		_, err = fmt.Sscanf(string(line), sourceFormat, &s.cluster, &s.origin, &s.rank, &s.login, new(string))
	}
	if err != nil || !bytes.Equal(line, s.line(document)) {
		return nil
	}
	return &s
}

// write leaves what it cannot write to keepWriting.
func (c *settingsCache) write(document []byte, source cacheSource) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unwritten = []cacheFile{
		{c.path, cacheMagic, append(c.header(), document...)},
		{c.path + sourceSuffix, sourceMagic, source.line(document)},
	}
	if err := c.flush(); err != nil {
		logLater(slog.LevelWarn, "kvd: cannot write the cache; retrying", "file", c.unwritten[0].path, "reason", err.Error())
	}
}

// keepWriting needs no cluster, so it also continues in an outage.
func (c *settingsCache) keepWriting(ctx context.Context) {
	for sleep(ctx, settingsPause) {
		c.mu.Lock()
		_ = c.flush() // write has logged the failure
		c.mu.Unlock()
	}
}

// flush requires c.mu.
func (c *settingsCache) flush() error {
	for ; len(c.unwritten) > 0; c.unwritten = c.unwritten[1:] {
		if err := c.unwritten[0].replace(); err != nil {
			return err
		}
	}
	c.unwritten = nil
	return nil
}
